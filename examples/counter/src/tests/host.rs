use std::time::Duration;

use septa_core::testing::{hosts::Net, hosts::peer, providers};
use septa_core::{connection, machine::Carrier, node};

use crate::{COUNTER, Counter};

#[test]
fn on_hosts() {
    let config = connection::Config { protocols: [COUNTER].into_iter().collect(), ..Default::default() };
    let mut net = Net::new(2, 1, &node::Config::default(), &config, &providers()[0]);
    net.keep(0, 1);
    let mut carriers = [(); 2].map(|()| Carrier::new(Counter::default()));
    carriers[0].machine_mut().increase(peer(0));

    let agree = net.run(Duration::from_secs(5), |net| {
        for (number, carrier) in carriers.iter_mut().enumerate() {
            for event in net.events[number].drain(..) {
                let _for_the_application = carrier.handle(event);
            }
            while carrier.drive(net.now, &mut net.hosts[number]) {}
        }
        carriers[1].machine().total() == 1
    });
    assert!(agree);
}
