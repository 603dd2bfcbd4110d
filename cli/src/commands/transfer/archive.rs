//! Writes received files as a tar archive, in the format of GNU tar.

use std::{
    fs::{self, File, Metadata},
    io::{self, Write},
    path::{Path, PathBuf},
    time::UNIX_EPOCH,
};

use tar::{Builder, EntryType, Header};

/// Writes each path under its last name.
pub(super) fn write(paths: &[PathBuf], out: impl Write) -> io::Result<()> {
    let mut archive = Builder::new(out);
    let name_of = |path: &Path| PathBuf::from(path.file_name().unwrap_or_default());
    let mut pending = Vec::from_iter(paths.iter().rev().map(|path| (path.clone(), name_of(path))));
    while let Some((path, name)) = pending.pop() {
        let metadata = path.symlink_metadata()?;
        append(&mut archive, &path, &name, &metadata)?;
        if metadata.is_dir() {
            for entry in path.read_dir()? {
                let entry = entry?;
                pending.push((entry.path(), name.join(entry.file_name())));
            }
        }
    }
    archive.into_inner()?.flush()
}

/// The library's own headers are wrong for times before 1970, change the targets of links, and fail for some long names.
fn append(archive: &mut Builder<impl Write>, path: &Path, name: &Path, metadata: &Metadata) -> io::Result<()> {
    let before_1970 = UNIX_EPOCH.duration_since(metadata.modified()?).ok().filter(|before| !before.is_zero());
    // Only the library writes holes as such.
    if metadata.is_file() && before_1970.is_none() && name.to_str().is_some() {
        return archive.append_path_with_name(path, name);
    }

    let mut header = Header::new_gnu();
    header.set_metadata(metadata);
    let fields = header.as_old_mut();
    if let Some(before) = before_1970 {
        // Base 256, in two's complement.
        let seconds = i128::from(before.as_secs()) + i128::from(before.subsec_nanos() > 0);
        fields.mtime.copy_from_slice(&(-seconds).to_be_bytes()[4..]);
    }
    let names = Vec::from_iter(name.iter().map(|name| name.as_encoded_bytes()));
    set_text(archive, &mut fields.name, EntryType::GNULongName, &names.join(&b'/'))?;
    if metadata.is_symlink() {
        let target = fs::read_link(path)?.into_os_string();
        set_text(archive, &mut fields.linkname, EntryType::GNULongLink, target.as_encoded_bytes())?;
    }
    header.set_cksum();
    if metadata.is_file() { archive.append(&header, File::open(path)?) } else { archive.append(&header, io::empty()) }
}

/// Fills a field of a header. A text that does not fit gets an entry of its own, which must precede that header.
fn set_text(archive: &mut Builder<impl Write>, field: &mut [u8], kind: EntryType, text: &[u8]) -> io::Result<()> {
    let len = text.len().min(field.len());
    field[..len].copy_from_slice(&text[..len]);
    if text.len() < field.len() {
        return Ok(());
    }

    const NAME: &[u8] = b"././@LongLink";
    let mut header = Header::new_gnu();
    header.as_old_mut().name[..NAME.len()].copy_from_slice(NAME);
    header.set_entry_type(kind);
    header.set_mode(0o644);
    header.set_uid(0);
    header.set_gid(0);
    header.set_size(text.len() as u64 + 1);
    header.set_cksum();
    archive.append(&header, &[text, b"\0"].concat()[..])
}

// Other systems refuse some of these names, and have another `stat`.
#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn tar_restores_odd_times_sizes_and_names() {
        let folder = tempfile::tempdir().unwrap();
        let shell = |script: &str| {
            let output = Command::new("sh").args(["-ec", script]).current_dir(&folder).output().unwrap();
            assert!(output.status.success(), "{output:?}");
            String::from_utf8_lossy(&output.stdout).into_owned()
        };
        shell(
            r#"long=$(printf %0200d 0); latin=$(printf '\351'); mkdir -p to from/a/$long from/$latin/$long; cd from
            echo old >a/old; echo new >a/new; echo x >a/$long/$long; echo y >$latin/$long/f; truncate -s 9G a/large
            echo z >a/$(printf %098d 0); ln -s .//old/. a/link; ln -s $long/$long a/far
            find . -exec touch -h -d @1000000000 {} +; touch -d @9000000000 a/new
            touch -h -d 1960-01-02 a/old a/link a/$long/$long a/$long; touch -d @-1 a"#,
        );
        let paths = Vec::from_iter(folder.path().join("from").read_dir().unwrap().map(|entry| entry.unwrap().path()));
        write(&paths, File::create(folder.path().join("all.tar")).unwrap()).unwrap();

        shell("tar -xf all.tar -C to; diff -r --no-dereference -x large from to");
        let list = |side| shell(&format!("cd {side}; find . -mindepth 1 -exec stat -c '%N %F %a %s %Y' {{}} + | sort"));
        assert_eq!(list("from"), list("to"));
    }
}
