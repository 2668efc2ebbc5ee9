//! Weights of evidence.

/// Weight of evidence that proves a cause, or rules it out.
pub const DECISIVE: i32 = 8;
/// Weight of evidence that is rarely seen without the cause. As evidence against it: rarely seen with it.
pub const STRONG: i32 = 4;
/// Weight of evidence that fits this cause, but others too.
pub const WEAK: i32 = 1;
