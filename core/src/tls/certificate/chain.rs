//! Reads the names and dates of an ordinary certificate, such as those of a listener on `/tls/ws`.

use super::{
    der::{INTEGER, Reader, SEQUENCE, VERSION},
    validity::Validity,
};
use crate::{node::WallTime, tls::CertificateError};

/// The place of a certificate in a chain, and its dates. Nothing is verified.
#[derive(Clone, Copy, Debug)]
pub struct ChainEntry<'d> {
    /// The encoded name of its authority.
    pub issuer: &'d [u8],
    /// Its own encoded name.
    pub subject: &'d [u8],
    /// The first valid second.
    pub not_before: WallTime,
    /// The last valid second.
    pub not_after: WallTime,
}

impl<'d> ChainEntry<'d> {
    /// Reads the first fields of a certificate (RFC 5280, section 4.1).
    ///
    /// # Errors
    /// They are malformed.
    pub fn read(der: &'d [u8]) -> Result<Self, CertificateError> {
        let certificate = Reader(der).content(SEQUENCE)?;
        let mut fields = Reader(Reader(certificate).content(SEQUENCE)?);
        if fields.next_is(VERSION) {
            fields.content(VERSION)?;
        }
        let _serial_number = fields.content(INTEGER)?;
        let _algorithm = fields.content(SEQUENCE)?;

        let issuer = fields.content(SEQUENCE)?;
        let Validity(first, last) = Validity::read(fields.content(SEQUENCE)?)?;
        let subject = fields.content(SEQUENCE)?;
        Ok(Self { issuer, subject, not_before: WallTime::from_secs(first), not_after: WallTime::from_secs(last) })
    }
}
