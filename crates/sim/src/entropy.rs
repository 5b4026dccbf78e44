//! Makes the operating system's randomness deterministic. Libraries use it to seed hash maps and
//! random number generators, which therefore behave the same in every process.
//!
//! This module replaces libc's `getrandom`, which the standard library and the `getrandom` crate
//! call.
#![allow(unsafe_code)]

use std::sync::atomic::{AtomicU64, Ordering};

const START: u64 = 0x0b07_9a11_5e3d_1e55;

static STATE: AtomicU64 = AtomicU64::new(START);

/// Resets the random number generator, so that earlier uses, such as the logger's setup, do not
/// affect the run.
pub fn begin() {
    STATE.store(START, Ordering::Relaxed);
}

fn next() -> u64 {
    let mut z = STATE.fetch_add(0x9e37_79b9_7f4a_7c15, Ordering::Relaxed);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// Replaces libc's `getrandom`. Fills the buffer with repeatable pseudo-random bytes, and returns
/// their count.
///
/// # Safety
///
/// As with libc's function, `buffer` must be valid for writing `length` bytes. Nothing else is
/// required, because the function writes single bytes within that length.
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut u8, length: usize, _flags: u32) -> isize {
    let mut filled = 0;
    while filled < length {
        for byte in next().to_le_bytes().into_iter().take(length - filled) {
            // SAFETY: `filled` is below `length`, and the caller guarantees that `length` bytes are
            // writable.
            unsafe { buffer.add(filled).write(byte) };
            filled += 1;
        }
    }
    length as isize
}
