//! Receives what the decoders find in the bytes of a connection.

/// A frame of Yamux that belongs to a stream, or a part of a very long one.
pub(crate) struct Frame {
    pub(crate) stream: u32,
    pub(crate) flags: u16,
    pub(crate) body: Vec<u8>,
}

impl Frame {
    pub(crate) const SYN: u16 = 1;
    pub(crate) const FIN: u16 = 4;
    pub(crate) const RST: u16 = 8;
}

pub(crate) trait Listener {
    /// Takes the description of a line, a record or a frame.
    fn describe(&mut self, _text: &str) {}

    fn frame(&mut self, _frame: Frame) {}

    /// Follows the frames of a record, with the number of bytes of the input that come after the record.
    fn end_of_record(&mut self, _following: usize) {}
}

impl<F: FnMut(&str)> Listener for F {
    fn describe(&mut self, text: &str) {
        self(text);
    }
}
