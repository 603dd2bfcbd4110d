use septa::{Format, PeerId, fuzz::Fuzzer};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, Debug)]
enum Request {
    Deposit(u32),
    Withdraw(u32),
}

#[derive(Default)]
struct Bank {
    balance: u32,
}

impl Bank {
    fn handle(&mut self, _peer: PeerId, request: Request) -> Option<u32> {
        self.balance = match request {
            Request::Deposit(amount) => self.balance + amount, // The bug.
            Request::Withdraw(amount) => self.balance.checked_sub(amount)?,
        };
        Some(self.balance)
    }
}

#[test]
#[should_panic = "attempt to add with overflow"]
fn no_request_causes_a_panic() {
    Fuzzer::typed_with_state(Format::Cbor, Bank::default, Bank::handle).check(0..1000);
}
