//! The checks of hashes and pieces from peers or a store. The subtree functions of BLAKE3 panic on wrong lengths and
//! offsets.

use alloc::string::ToString;

use crate::{
    content::Record,
    hash::{ContentId, HashList, Kind, Layout, MAX_SIZE, PIECE_SIZE, verify_page, verify_piece, verify_top},
};

/// No size, number or length panics, a list passes only unchanged, and an id survives its text form.
pub fn content_hashes(data: &[u8]) {
    if let Ok(Ok(id)) = str::from_utf8(data).map(str::parse::<ContentId>) {
        assert_eq!(id.to_string().parse(), Ok(id));
    }
    let Some((number, bytes)) = data.split_first_chunk() else { return };
    let (number, (hashes, _)) = (u32::from_le_bytes(*number), bytes.as_chunks::<32>());
    // In this layout, the last piece has the right length to be hashed.
    let layout = Layout::new(u64::from(number) * PIECE_SIZE as u64 % MAX_SIZE + bytes.len() as u64).unwrap();
    for place in [number, layout.last_piece(), layout.pages() - 1] {
        assert!(!verify_piece(layout, place, bytes, &[0; 32]));
        assert!(!verify_page(layout, &[], place, hashes) || hashes.is_empty());
    }

    let layout = Layout::new((hashes.len() * PIECE_SIZE) as u64).unwrap();
    let Some(list) = HashList::new(Kind::File, layout, hashes.to_vec()) else { return };
    assert!(verify_top(&list.id(), layout, hashes));
    let mut changed = hashes.to_vec();
    changed.as_flattened_mut()[number as usize / 8 % (hashes.len() * 32)] ^= 1 << (number % 8);
    assert!(!verify_top(&list.id(), layout, &changed) && !verify_page(layout, hashes, 0, &changed));
}

/// Decodes an id and its record in a store. The hashes must fit the id, and the record must survive a round trip.
pub fn content_record(data: &[u8]) {
    let Some((id, bytes)) = data.split_first_chunk() else { return };
    let id = ContentId::from_bytes(*id);
    let Some(record) = Record::decode(id, bytes) else { return };
    assert!(verify_top(&id, record.list.layout(), record.list.top()));
    assert_eq!(Record::decode(id, &record.encode()), Some(record));
}
