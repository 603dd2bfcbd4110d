//! Lets one caller at a time load a key, while the others wait for its value.

use alloc::collections::BTreeSet;
use core::mem;

use bytes::Bytes;
use septa_core::Instant;

use super::{
    command::{Error, Outcome, RequestId},
    config::{Bucket, MAX_VALUE_LEN},
    coordinator::check_len,
    part::Cache,
    request::{Kind, Reading, Request, Stage, Writing},
};
use crate::clock::Clock;

/// A running load. A caller gets its value only if no write that finished before the call can be newer.
#[derive(Debug)]
pub(super) struct Load {
    waiters: BTreeSet<RequestId>,
    /// The last request before the load began. Up to it, the value is new enough in any case.
    began_after: RequestId,
    /// The value, and the last request before it arrived. Up to that, the value is new enough if the fill is accepted.
    result: Option<(Bytes, RequestId)>,
}

impl Cache {
    /// Ends a request whose caller has gone. If it was loading, the next caller takes over. A write runs on.
    pub(crate) fn cancel(&mut self, id: RequestId) {
        self.abandon(id, false);
    }

    /// Ends a load that has failed. Waiting callers get the expired value; without one, the next caller takes over.
    pub(crate) fn fail_load(&mut self, id: RequestId) {
        self.abandon(id, true);
    }

    fn abandon(&mut self, id: RequestId, serves_stale: bool) {
        let Some(request) = self.requests.remove(&id) else { return };
        match request.stage {
            Stage::Reading(_) => {}
            Stage::Waiting(_) => self.stop_waiting(id, &request),
            Stage::Loading(_) => self.replace_loader(&request, serves_stale),
            Stage::Writing(_) => _ = self.requests.insert(id, request),
        }
    }

    fn replace_loader(&mut self, loader: &Request, serves_stale: bool) {
        let key = load_key(loader);
        let Some(load) = self.loads.get_mut(&key) else { return };
        while let Some(id) = load.waiters.pop_first() {
            let Some(waiter) = self.requests.get_mut(&id) else { continue };
            let Stage::Waiting(reading) = &mut waiter.stage else { continue };
            let Reading { value, miss, .. } = mem::take(reading);

            match value {
                Some(stale) if serves_stale => {
                    self.requests.remove(&id);
                    self.outcomes.push_back((id, Outcome::Value(stale)));
                }
                stale => {
                    waiter.stage = Stage::Loading(miss);
                    load.began_after = self.last_id;
                    return self.outcomes.push_back((id, Outcome::Load { stale }));
                }
            }
        }
        self.loads.remove(&key);
    }

    /// Makes a request that has missed load the key, or wait for the running load.
    pub(super) fn join_load(&mut self, id: RequestId, request: &mut Request, reading: Reading) {
        let key = load_key(request);
        if let Some(load) = self.loads.get_mut(&key) {
            load.waiters.insert(id);
            request.stage = Stage::Waiting(reading);
        } else {
            self.loads.insert(key, Load { waiters: BTreeSet::new(), began_after: self.last_id, result: None });
            request.stage = Stage::Loading(reading.miss);
            self.outcomes.push_back((id, Outcome::Load { stale: reading.value }));
        }
    }

    pub(super) fn stop_waiting(&mut self, id: RequestId, request: &Request) {
        if let Some(load) = self.loads.get_mut(&load_key(request)) {
            load.waiters.remove(&id);
        }
    }

    pub(super) fn fill(
        &mut self,
        now: Instant,
        clock: &mut Clock,
        bucket: &Bucket,
        id: RequestId,
        value: &[u8],
    ) -> Result<(), Error> {
        let Some(mut request) = self.requests.remove(&id) else {
            self.outcomes.push_back((id, Outcome::Done));
            return Ok(());
        };
        let Stage::Loading(miss) = request.stage else {
            self.requests.insert(id, request);
            return Ok(());
        };

        if let Some(load) = self.loads.get_mut(&load_key(&request)) {
            load.result = Some((Bytes::copy_from_slice(value), self.last_id));
        }

        let fits = check_len("value", value, MAX_VALUE_LEN);
        let (Some(miss), Ok(())) = (miss, fits) else {
            self.end_load(now, clock, &request, false);
            if fits.is_ok() {
                self.outcomes.push_back((id, Outcome::Done));
            }
            return fits;
        };

        request.stage =
            Stage::Writing(Writing::new(now, bucket, Kind::Fill(miss), miss.stamp, Some((request.tag, value))));
        self.start(now, clock, id, request);
        Ok(())
    }

    /// Gives the loaded value to the callers for which it is new enough. The others read again.
    pub(super) fn end_load(&mut self, now: Instant, clock: &mut Clock, loader: &Request, is_accepted: bool) {
        let Some(Load { waiters, began_after, result: Some((value, ended_after)) }) =
            self.loads.remove(&load_key(loader))
        else {
            return;
        };
        let last_served = if is_accepted { ended_after } else { began_after };
        for id in waiters {
            let Some(mut waiter) = self.requests.remove(&id) else { continue };
            if id <= last_served {
                self.outcomes.push_back((id, Outcome::Value(value.clone())));
            } else {
                let load_deadline = Some(waiter.deadline);
                waiter.stage = Stage::Reading(Reading { load_deadline, is_counted: true, ..Reading::default() });
                self.start(now, clock, id, waiter);
            }
        }
    }
}

fn load_key(request: &Request) -> (Bytes, u64) {
    (request.key.clone(), request.tag)
}
