//! Searches in a catalogue of invented packages.

use std::{hint::black_box, time::Instant};

use septa_core::{Identity, Seed};
use septa_mesh::{
    hash::ContentId,
    registry::{Artifact, Catalogue, Package, Record, Version},
};
use septa_race_scenarios::{Failure, summary};

use crate::options::Options;

const PUBLISHERS: u8 = 100;
const VOCABULARY: f64 = 50_000.0;
const ROUNDS: usize = 51;

pub(crate) fn measure(options: &Options) -> Result<(), Failure> {
    let catalogue = catalogue(if options.smoke { 2 } else { 1000 })?;
    let queries = [
        ("a rare word", word(10_000)),
        ("a common word", word(10)),
        ("the most common word", word(1)),
        ("its first letter", word(1)[..1].to_owned()),
        ("the three most common", [1, 2, 3].map(word).join(" ")),
    ];
    println!("\nsearch: {} packages\n{:<24}{:>8}  ms", catalogue.search("").len(), "", "hits");
    for (name, query) in queries {
        let times = [(); ROUNDS].map(|()| {
            let start = Instant::now();
            black_box(catalogue.search(&query));
            start.elapsed().as_secs_f64() * 1e3
        });
        println!("{name:<24}{:>8}  {}", catalogue.search(&query).len(), summary(&times));
    }
    Ok(())
}

fn catalogue(packages_each: usize) -> Result<Catalogue, Failure> {
    let key = |number| Identity::generate(Seed::from_bytes([number; 32])).peer_id();
    let mut noise = blake3::Hasher::new().finalize_xof();
    // Ranks with a uniform logarithm follow Zipf's law, like the words of a language.
    let mut draw = |()| {
        let mut bytes = [0; 4];
        noise.fill(&mut bytes);
        word(VOCABULARY.powf(f64::from(u32::from_le_bytes(bytes)) / f64::from(u32::MAX)) as u32)
    };
    let mut catalogue = Catalogue::new(key(0));
    for publisher in 0..PUBLISHERS {
        catalogue.extend(key(0), [Record::Admit(format!("team{publisher}").parse()?, key(publisher))]);
        let mut records = Vec::new();
        for number in 0..packages_each {
            let name = format!("{}-{}-{number}", draw(()), draw(()));
            let mut package = Package::new(name.parse()?, Version::new(1, 0, 0));
            package.description = [(); 10].map(&mut draw).join(" ");
            package.words = [(); 3].map(&mut draw).into();
            let artifact = Artifact { id: ContentId::of(name.as_bytes()), size: 1, sha256: [0; 32] };
            records.push(Record::Release(package, artifact));
        }
        catalogue.extend(key(publisher), records);
    }
    Ok(catalogue)
}

fn word(rank: u32) -> String {
    blake3::hash(&rank.to_le_bytes()).as_bytes()[..7].iter().map(|byte| char::from(b'a' + byte % 26)).collect()
}
