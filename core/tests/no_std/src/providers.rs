//! The default provider of a host has AES exactly if the host has TLS. Builds with AWS-LC cannot test that.

use alloc::{boxed::Box, sync::Arc};

use septa_core::{
    ExpectedPeer, Host, Identity, Instant, Role, Seed,
    crypto::{Provider, RustCrypto},
    host::HostBuilder,
    tls::{Handshake, Handshaker},
};

const KEY: [u8; 16] = [3; 16];
const NONCE: [u8; 12] = [4; 12];

#[derive(Debug)]
struct UnusedTls;

impl Handshaker for UnusedTls {
    fn start(&self, _: Role, _: ExpectedPeer, _: &[&[u8]], _: Seed) -> Box<dyn Handshake> {
        unreachable!("the host has no connection")
    }
}

pub fn run() {
    assert!(has_aes(builder().tls(Arc::new(UnusedTls))));
    assert!(has_aes(builder().provider(Arc::new(RustCrypto))));
    assert!(!has_aes(builder()));
}

fn builder() -> HostBuilder {
    Host::builder(Identity::from_ed25519_seed([1; 32]), Seed::from_bytes([2; 32]))
}

fn has_aes(builder: HostBuilder) -> bool {
    let mut host = builder.build(Instant::EPOCH).unwrap();
    let (provider, _) = host.equip(host.peer_id()).unwrap();

    let mut data = *b"secret";
    let tag = provider.aes_128_gcm(&KEY).seal_in_place(&NONCE, &[], &mut data);
    assert!(data != *b"secret");
    RustCrypto.aes_128_gcm(&KEY).open_in_place(&NONCE, &[], &mut data, &tag).is_ok()
}
