//! A fetcher and a provider shut down during transfers. A second provider stays, and so does a second fetcher.

use bytes::Bytes;
use septa_driver::{
    Disk, Node,
    content::{Content, ContentError},
};
use septa_mesh::{
    content::{FetchError, PROTOCOL},
    hash::ContentId,
};

use super::{
    ledger::Outcome,
    world::{SECOND, Task, World, join, sweep},
};

const LEAVING_PROVIDER: u32 = 1;
const PROVIDER: u32 = 2;
const LEAVING_FETCHER: u32 = 3;
const FETCHER: u32 = 4;

/// Several pieces.
const MAX_LEN: u64 = 900_000;

const WHOLE: &str = "a fetch that succeeds has the content";
const CAUSE: &str = "a fetcher is told that its provider has left";

struct Place {
    node: Node,
    disk: Disk,
    files: Content,
}

impl Place {
    async fn new(node: Node) -> Self {
        let disk = Disk::new(node.runtime().clone());
        let files = Content::builder(&node).disk(&disk).store("/store").open().await.unwrap();
        Self { node, disk, files }
    }

    /// Writes a folder with one file, and returns its path.
    async fn write_folder(&self, number: u8, bytes: &[u8]) -> String {
        let folder = format!("/folder-{number}");
        self.disk.create_dir_all(&folder).await.unwrap();
        self.disk.write(format!("{folder}/file"), bytes).await.unwrap();
        folder
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Kind {
    Bytes,
    File,
    Folder,
    Keep,
    Add,
}

struct Item {
    number: u8,
    kind: Kind,
    bytes: Bytes,
    id: ContentId,
}

async fn draw_item(world: &World<'_>, number: u8, providers: [&Place; 2], fetcher: &Place) -> Item {
    let kind = [Kind::Bytes, Kind::File, Kind::Folder, Kind::Keep, Kind::Add][world.below(5) as usize];
    let bytes = Bytes::from(vec![number; 1 + world.below(MAX_LEN) as usize]);
    let mut id = ContentId::of(&bytes);
    for provider in providers {
        match kind {
            Kind::Add => _ = fetcher.write_folder(number, &bytes).await,
            Kind::Folder => id = provider.files.add(provider.write_folder(number, &bytes).await).await.unwrap(),
            _ => _ = provider.files.add_bytes(bytes.clone()).await.unwrap(),
        }
    }
    Item { number, kind, bytes, id }
}

/// Makes the call of an item, and returns the path that then has its bytes.
async fn transfer(place: &Place, item: &Item) -> Result<Option<String>, ContentError> {
    let path = format!("/folder-{}", item.number);
    let fetch = place.files.fetch(item.id);
    match item.kind {
        Kind::Bytes => fetch.bytes().await.map(|bytes| assert!(bytes == item.bytes)).map(|()| None),
        Kind::File => fetch.save(&path).await.map(|_| Some(path)),
        Kind::Folder => fetch.progress(|_| ()).save(&path).await.map(|_| Some(format!("{path}/file"))),
        Kind::Keep => fetch.keep().await.map(|_| None),
        Kind::Add => place.files.add(path).copy().await.map(|_| None),
    }
}

async fn call(world: &World<'_>, place: &Place, item: Item) {
    world.sleep(world.time(2 * SECOND)).await;
    let mut saved = None;
    let call = async {
        match transfer(place, &item).await {
            Ok(path) => saved = path,
            Err(ContentError::Closed) => return Outcome::Closed,
            Err(error) => return Outcome::Failed(error.to_string()),
        }
        Outcome::Done
    };
    world.call(LEAVING_FETCHER, &PROTOCOL, &format!("{:?}", item.kind), call).await;

    if let Some(path) = saved
        && place.disk.read(&path).await.ok().is_none_or(|bytes| bytes != item.bytes)
    {
        world.ledger().blame(WHOLE, path);
    }
}

/// Fetches content that only the leaving provider has. Returns the bytes that have arrived.
async fn fetch_from_leaving(world: &World<'_>, place: &Place, id: ContentId) -> u64 {
    let mut done = 0;
    let result = place.files.fetch(id).progress(|progress| done = progress.done).bytes().await;
    let is_true = matches!(result, Ok(_) | Err(ContentError::Fetch(FetchError::ProviderLeft(_))));
    if !is_true && done > 0 && !world.has_network_failed.get() {
        world.ledger().blame(CAUSE, format!("{result:?}"));
    }
    done
}

async fn story(world: &World<'_>) {
    let leaving_provider = Place::new(world.server(LEAVING_PROVIDER).await).await;
    let provider = Place::new(world.server(PROVIDER).await).await;
    let leaving_fetcher = Place::new(world.client(LEAVING_FETCHER)).await;
    let fetcher = Place::new(world.client(FETCHER)).await;
    for (place, to) in
        [(&leaving_fetcher, LEAVING_PROVIDER), (&leaving_fetcher, PROVIDER), (&fetcher, LEAVING_PROVIDER)]
    {
        place.node.connect_to(&world.addr(to)).await.unwrap();
    }

    let only_copy = vec![0xff; 1 + world.below(3 * MAX_LEN) as usize];
    let only_copy = leaving_provider.files.add_bytes(only_copy).await.unwrap();

    let mut fetched = 0;
    let mut served_earlier = 0;
    let mut tasks = Vec::<Task<'_>>::new();
    for number in 1..=1 + world.below(4) as u8 {
        let item = draw_item(world, number, [&leaving_provider, &provider], &leaving_fetcher).await;
        tasks.push(Box::pin(call(world, &leaving_fetcher, item)));
    }
    tasks.push(Box::pin(async { fetched = fetch_from_leaving(world, &fetcher, only_copy).await }));
    tasks.push(Box::pin(async {
        world.sleep(world.time(2 * SECOND)).await;
        served_earlier = leaving_provider.files.served_bytes(only_copy);
        world.shut_down(LEAVING_PROVIDER, &leaving_provider.node).await;
    }));
    tasks.push(Box::pin(async {
        world.sleep(world.time(2 * SECOND)).await;
        world.shut_down(LEAVING_FETCHER, &leaving_fetcher.node).await;
    }));
    tasks.push(Box::pin(world.disturb(3 * SECOND)));
    join(tasks).await;

    // A piece that has left its stream before the shutdown is an earlier response, whose caller gets an error.
    let served = leaving_provider.files.served_bytes(only_copy);
    let is_tracked = served > served_earlier || world.ledger().had_enough_time(LEAVING_PROVIDER);
    if is_tracked && !world.has_network_failed.get() && fetched < served {
        world.ledger().lose(LEAVING_PROVIDER, &PROTOCOL, format!("{} of {served} bytes of pieces", served - fetched));
    }
}

#[test]
fn a_shutdown_finishes_or_reports_each_transfer() {
    sweep("content-ledger", 4, true, |world| Box::pin(story(world)));
}
