//! A retry that is not idempotent.
//!
//! Two clients each pay a coin a second into their accounts on host 1. They repeat a request that gets no response.
//!
//! * Bug: the bank books every request that it receives.
//! * Exposed by: any fault that loses or delays a response, such as a partition, a reset or a slow disk.
//! * Fix: the bank stores the ID of the last deposit with the balance, and books only newer ones.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{
    exhibit::App,
    files,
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

/// The records with which the promise is checked.
#[derive(Default)]
struct Records {
    /// The coins that each client has paid.
    paid: BTreeMap<u32, u64>,
}

pub(crate) struct Retry {
    is_fixed: bool,
}

impl App for Retry {
    const NAME: &str = "retry";
    const HOSTS: u32 = 3;
    const PROMISE: &str = "no deposit is booked twice";

    fn new(is_fixed: bool) -> Self {
        Self { is_fixed }
    }

    async fn run(&self, host: &Host) {
        if host.number == BANK { self.book(host).await } else { self.pay(host).await }
    }
}

impl Retry {
    async fn book(&self, host: &Host) {
        let mut accounts: BTreeMap<u32, Account> = files::load(&host.cx, "accounts").await;
        loop {
            let (Deposit { client, id }, reply) = host.next_request().await;
            let account = accounts.entry(client).or_default();
            let is_repeated = self.is_fixed && id <= account.last;
            if !is_repeated {
                *account = Account { balance: account.balance + 1, last: id };
                files::save(&host.cx, "accounts", &accounts).await;
            }
            reply.send(&accounts[&client].balance);
        }
    }

    async fn pay(&self, host: &Host) {
        for number in 1..=u64::MAX {
            host.cx.sleep(SECOND).await;
            host.cx.shared(|records: &mut Records| *records.paid.entry(host.number).or_default() += 1);
            let deposit = Deposit { client: host.number, id: (host.cx.restarts(), number) };
            let balance: u64 = host.insist(BANK, &deposit).await;

            let paid = host.cx.shared(|records: &mut Records| records.paid[&host.number]);
            if balance > paid {
                host.blame(format!("it has paid {paid} coins, and its balance is {balance}"));
            }
            host.progress();
        }
    }
}
