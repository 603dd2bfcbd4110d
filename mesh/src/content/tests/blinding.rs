//! A peer that does not know an id neither learns it nor gets the content.

use septa_core::machine::Question;

use super::*;

const LOCAL: usize = 99_999;

fn requests(rig: &mut Rig) -> Vec<(Question, Query)> {
    let requests = iter::from_fn(|| rig.machine.poll_question(rig.now));
    requests.map(|request| (request.clone(), Query::decode(&request.body).unwrap())).collect()
}

fn told(rig: &mut Rig, list: &HashList) -> Vec<PeerId> {
    let requests = requests(rig);
    assert!(!requests.is_empty());
    requests.iter().filter(|(_, query)| query.content == list.id()).map(|(request, _)| request.to).collect()
}

#[test]
fn only_a_named_peer_is_told_the_id() {
    let list = file(3);
    let mut rig = Rig::new(2);
    rig.fetch(&list, Request { from: vec![peer_id(1)], ..Request::default() });
    rig.machine.add_provider(rig.now, &list.id(), peer_id(7), &[]);
    assert_eq!(told(&mut rig, &list), [peer_id(1)]);

    let mut rig = Rig::new(1);
    rig.fetch(&list, Request { is_public: true, ..Request::default() });
    assert_eq!(told(&mut rig, &list), [peer_id(0)]);
}

#[test]
fn counting_copies_tells_the_id_only_to_peers_that_have_asked_for_it() {
    let list = file(3);
    let mut rig = Rig::holding(3, &list);
    rig.ask(2, query(&list, Part::Have(0)));
    rig.machine.ask_copies(&list.id());
    assert_eq!(told(&mut rig, &list), [peer_id(2)]);
}

#[test]
fn a_bystander_that_claims_the_content_is_not_told_the_id() {
    let list = file(3);
    let of_other_peer = Some(Proof::new(&list.id(), &peer_id(1), &peer_id(LOCAL)));
    let reflected = Some(Proof::new(&list.id(), &peer_id(LOCAL), &peer_id(0)));
    for proof in [None, of_other_peer, reflected] {
        let mut rig = Rig::fetching(1, &list);
        let (request, _) = requests(&mut rig).remove(0);
        let peers = vec![(peer_id(5), "/ip4/10.0.0.5/tcp/80".parse().unwrap())];
        let claim = response(&Header { proof, peers, ..header(&list, Status::NoData) }, &[]).unwrap();
        rig.machine.handle_answer(rig.now, request.id, claim).unwrap();

        rig.run(3 * SECOND, |_, _| None);
        assert!(!rig.asked.is_empty() && rig.asked.iter().all(|(_, query)| query.content != list.id()));
    }
}

#[test]
fn a_blinded_request_works_only_for_its_sender() {
    let list = file(3);
    let content = crate::content::blind(&list.id());
    let proof = Some(Proof::new(&list.id(), &peer_id(0), &peer_id(LOCAL)));
    let blinded = Query { content, proof, ..query(&list, Part::Have(0)) };
    let mut rig = Rig::holding(2, &list);

    let proof = Some(Proof::new(&list.id(), &peer_id(LOCAL), &peer_id(0)));
    assert_eq!(rig.ask(0, blinded), Some(Header { proof, ..header(&list, Status::NoData) }));
    assert_eq!(rig.ask(1, blinded), Some(Header::default()));
    assert_eq!(rig.ask(1, Query { proof: None, ..blinded }), Some(Header::default()));

    rig.machine.remove(&list.id());
    assert!(rig.machine.unblinded.is_empty());
}
