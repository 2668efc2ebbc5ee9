//! Secrets for the ports of a run, which every user of this machine can reach.

use std::io;

/// Returns 128 random bits, in hexadecimal.
pub fn create() -> io::Result<String> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|error| io::Error::other(error.to_string()))?;
    Ok(format!("{:032x}", u128::from_le_bytes(bytes)))
}

/// Returns whether `given` is the secret. Compares all bytes, so that the time does not tell how many were right.
pub fn matches(given: &[u8], secret: &str) -> bool {
    let pairs = given.iter().zip(secret.as_bytes());
    let difference = pairs.fold(0, |difference, (a, b)| difference | (a ^ b));
    given.len() == secret.len() && difference == 0
}
