"""The parts of .ci/released-faults."""
