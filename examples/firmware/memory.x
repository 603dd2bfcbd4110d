/* QEMU's board has 4 MiB of each. These are the sizes of a common Cortex-M4, so that the link fails if it would not fit. */
MEMORY
{
  FLASH : ORIGIN = 0x00000000, LENGTH = 1024K
  STACK : ORIGIN = 0x20000000, LENGTH = 40K
  RAM   : ORIGIN = 0x2000a000, LENGTH = 152K
}

/* The stack lies below the variables, so that an overflow faults instead of overwriting them. */
_stack_start = ORIGIN(STACK) + LENGTH(STACK);
_stack_end = ORIGIN(STACK);
