//! A retry that is not idempotent.
//!
//! Two clients each pay a coin a second into their accounts on host 1. They repeat a request that gets no response.
//!
//! * Bug: the bank books every request that it receives.
//! * Exposed by: any fault that loses or delays a response, such as a partition, a reset or a slow disk.
//! * Fix: the bank stores the ID of the last deposit with the balance, and books only newer ones.

use std::{collections::BTreeMap, sync::Mutex};

use serde::{Deserialize, Serialize};

use crate::{
    exhibit::App,
    host::{Host, SECOND},
};

const BANK: u32 = 1;

/// The restarts of a client, and the number of the deposit since the last one.
type Id = (u32, u64);

#[derive(Serialize, Deserialize)]
struct Deposit {
    client: u32,
    id: Id,
}

#[derive(Default, Serialize, Deserialize)]
struct Account {
    balance: u64,
    last: Id,
}

pub(crate) struct Retry {
    is_fixed: bool,
    /// The coins that each client has paid.
    paid: Mutex<BTreeMap<u32, u64>>,
}

impl App for Retry {
    const NAME: &str = "retry";
    const HOSTS: u32 = 3;
    const PROMISE: &str = "no deposit is booked twice";

    fn new(is_fixed: bool) -> Self {
        Self { is_fixed, paid: Mutex::default() }
    }

    async fn run(&self, host: &Host) {
        if host.number == BANK { self.book(host).await } else { self.pay(host).await }
    }
}

impl Retry {
    async fn book(&self, host: &Host) {
        let mut accounts: BTreeMap<u32, Account> = host.load("accounts").await;
        loop {
            let (Deposit { client, id }, reply) = host.next_request().await;
            let account = accounts.entry(client).or_default();
            let is_repeated = self.is_fixed && id <= account.last;
            if !is_repeated {
                *account = Account { balance: account.balance + 1, last: id };
                host.save("accounts", &accounts).await;
            }
            reply.send(&accounts[&client].balance);
        }
    }

    async fn pay(&self, host: &Host) {
        for number in 1.. {
            host.sleep(SECOND).await;
            *self.paid.lock().unwrap().entry(host.number).or_default() += 1;
            let balance: u64 = host.insist(BANK, &Deposit { client: host.number, id: (host.restarts, number) }).await;
            let paid = self.paid.lock().unwrap()[&host.number];
            if balance > paid {
                host.blame(format!("it has paid {paid} coins, and its balance is {balance}"));
            }
            host.progress();
        }
    }
}
