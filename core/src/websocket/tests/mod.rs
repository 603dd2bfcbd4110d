mod frames;
mod hosts;
