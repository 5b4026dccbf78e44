//! Makes a damaged block pass its checksums. The damage then reaches the decoders, as it does in
//! blocks of release dbd358c, which have no checksums.

/// Recomputes the checksums of a damaged copy of a block. The copy must have the same length.
pub fn recompute(original: &[u8], damaged: &mut [u8]) {
    let magic = original
        .windows(8)
        .rposition(|bytes| bytes == b"BONGHWA1")
        .unwrap();
    let covered = u64::from_le_bytes(original[magic - 12..magic - 4].try_into().unwrap()) as usize;
    let sums = Vec::from_iter(
        damaged[..covered]
            .chunks(4096)
            .flat_map(|chunk| crc32fast::hash(chunk).to_le_bytes()),
    );
    damaged[covered..magic - 12].copy_from_slice(&sums);
    let rest = crc32fast::hash(&[&damaged[covered..magic - 4], &damaged[magic..]].concat());
    damaged[magic - 4..magic].copy_from_slice(&rest.to_le_bytes());
}
