//! The cores of each host, and the files that describe them.

use std::sync::OnceLock;

/// With two, a pool has threads that can race, and few turns are spent on idle ones.
pub(crate) const DEFAULT_COUNT: u8 = 2;

static CHOSEN: OnceLock<Cores<String>> = OnceLock::new();

/// Allocators read these files, so their texts are made beforehand.
pub(crate) struct Cores<T> {
    pub(crate) count: u8,
    pub(crate) range: T,
    pub(crate) info: T,
    pub(crate) times: T,
}

const DEFAULT: Cores<&str> = Cores {
    count: DEFAULT_COUNT,
    range: "0-1\n",
    info: "processor\t: 0\nphysical id\t: 0\ncore id\t\t: 0\ncpu cores\t: 2\n\n\
           processor\t: 1\nphysical id\t: 0\ncore id\t\t: 1\ncpu cores\t: 2\n\n",
    times: "cpu  0 0 0 0 0 0 0 0 0 0\ncpu0 0 0 0 0 0 0 0 0 0 0\ncpu1 0 0 0 0 0 0 0 0 0 0\n\
            ctxt 0\nbtime 0\nprocesses 1\nprocs_running 1\nprocs_blocked 0\n",
};

/// Sets the number of cores, from 1 to 64, for the rest of this process.
pub fn set_cores(count: u8) {
    CHOSEN.get_or_init(|| describe(count.clamp(1, 64)));
}

pub(crate) fn cores() -> Cores<&'static str> {
    CHOSEN.get().map_or(DEFAULT, |Cores { count, range, info, times }| Cores { count: *count, range, info, times })
}

fn describe(count: u8) -> Cores<String> {
    let info = |core| format!("processor\t: {core}\nphysical id\t: 0\ncore id\t\t: {core}\ncpu cores\t: {count}\n\n");
    let times = String::from_iter((0..count).map(|core| format!("cpu{core} 0 0 0 0 0 0 0 0 0 0\n")));
    Cores {
        count,
        range: if count == 1 { "0\n".to_owned() } else { format!("0-{}\n", count - 1) },
        info: (0..count).map(info).collect(),
        times: format!(
            "cpu  0 0 0 0 0 0 0 0 0 0\n{times}ctxt 0\nbtime 0\nprocesses 1\nprocs_running 1\nprocs_blocked 0\n"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_has_the_texts_of_its_count() {
        let Cores { range, info, times, .. } = describe(DEFAULT_COUNT);
        assert_eq!([range, info, times], [DEFAULT.range, DEFAULT.info, DEFAULT.times]);
    }
}
