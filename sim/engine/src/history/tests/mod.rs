mod large;
mod oracle;
mod recording;
mod workload;
