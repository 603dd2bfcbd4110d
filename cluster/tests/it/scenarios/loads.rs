//! Loaders that are slow, die, are cancelled or panic. The last two both reach the machine as `cancel`.

use septa_cluster::cache::{Command, Error, Outcome, RequestId};

use crate::{
    client::Client,
    network::{Network, SECOND, TAG, scenario},
};

const LOAD: Outcome = Outcome::Load { stale: None };

fn ask(net: &mut Network, node: usize) -> RequestId {
    net.request(node, Command::GetOrLoad { key: b"sku", tag: TAG }).unwrap()
}

#[track_caller]
fn begin_load(net: &mut Network, node: usize) -> RequestId {
    let load = ask(net, node);
    assert_eq!(net.finish(node, load), LOAD);
    load
}

#[track_caller]
fn fill(net: &mut Network, node: usize, load: RequestId) {
    assert_eq!(net.execute(node, Command::Fill { load, value: b"loaded" }), Outcome::Done);
}

#[test]
fn one_caller_loads_and_the_next_takes_over_if_it_is_cancelled() {
    scenario(|net| {
        net.form(4);
        let mut waiting = Vec::from([(); 10].map(|()| ask(net, 0)));
        for is_cancelled in [true, true, true, false] {
            net.run(SECOND);
            let loaders = Vec::from_iter(waiting.extract_if(.., |id| net.outcome(0, *id).is_some()));
            let [load] = loaders[..] else { panic!("{} callers load", loaders.len()) };
            assert_eq!(net.finish(0, load), LOAD);
            if is_cancelled { net.call(0, |instance, _| instance.cancel(load)) } else { fill(net, 0, load) }
        }
        waiting.into_iter().for_each(|id| assert_eq!(net.finish(0, id), Outcome::Value("loaded".into())));
        net.assert_cached("sku", Some("loaded"));
    });
}

#[test]
fn a_loader_that_dies_holds_up_no_other_process() {
    scenario(|net| {
        net.form(4);
        begin_load(net, 0);
        net.crash(0);
        let (began, load) = (net.time(), begin_load(net, 1));
        fill(net, 1, load);
        assert!(net.time() - began < SECOND);
        net.assert_cached("sku", Some("loaded"));
    });
}

#[test]
fn each_waiter_has_its_own_deadline() {
    scenario(|net| {
        net.form(3);
        let (load, early) = (begin_load(net, 0), ask(net, 0));
        net.run(20 * SECOND);
        let late = ask(net, 0);
        assert_eq!(net.finish(0, early), Outcome::Failed(Error::LoadTimedOut));
        fill(net, 0, load);
        assert_eq!(net.finish(0, late), Outcome::Value("loaded".into()));
    });
}

#[test]
fn a_later_write_wins_over_a_slow_load() {
    let put = Command::Put { key: b"sku", tag: TAG, value: b"written" };
    for (write, expected) in [(put, Some("written")), (Command::Remove { key: b"sku" }, None), (Command::Clear, None)] {
        scenario(|net| {
            net.form(4);
            let load = begin_load(net, 0);
            assert_eq!(net.execute(1, write), Outcome::Done);
            // The write must outlive the owners that took it.
            (1..4).for_each(|node| net.leave(node));
            net.form(3);
            fill(net, 0, load);
            net.assert_cached("sku", expected);
        });
    }
}

#[test]
fn a_load_that_outlasts_a_removal_is_not_stored() {
    scenario(|net| {
        net.bucket.ttl = 5 * SECOND;
        net.form(4);
        let load = begin_load(net, 0);
        net.remove(1, "sku");
        net.run(20 * SECOND);
        fill(net, 0, load);
        net.assert_cached("sku", None);
    });
}

#[test]
fn an_expired_value_stands_in_while_the_source_is_down() {
    scenario(|net| {
        (net.bucket.ttl, net.bucket.stale_if_error) = (5 * SECOND, 600 * SECOND);
        net.form(3);
        net.put(0, "sku", "expired");
        net.run(10 * SECOND);
        Client::new(net, 1).roll(net, 1);
        net.assert_cached("sku", None);
        let load = ask(net, 3);
        net.run(SECOND);
        let waiter = ask(net, 3);
        net.run(SECOND);
        assert_eq!(net.finish(3, load), Outcome::Load { stale: Some("expired".into()) });
        net.call(3, |instance, _| instance.fail_load(load));
        assert_eq!(net.finish(3, waiter), Outcome::Value("expired".into()));
    });
}
