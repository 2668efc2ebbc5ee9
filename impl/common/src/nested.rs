//! Takes apart text with nested brackets, such as the `Debug` text of a value.

/// A value within brackets, with the name or the key before its colon. That is empty in a list or a tuple.
pub type Part<'a> = (&'a str, &'a str);

/// Splits a text into what comes before its first bracket, and the parts between the commas within that bracket.
///
/// ```
/// use raftlab_common::nested::split;
///
/// let (name, parts) = split("Leader { term: 2, peers: {n2: [1, 2]} }");
/// assert_eq!((name, parts), ("Leader", vec![("term", "2"), ("peers", "{n2: [1, 2]}")]));
/// assert_eq!(split("Some(4)"), ("Some", vec![("", "4")]));
/// assert_eq!(split("None"), ("None", vec![]));
/// ```
pub fn split(text: &str) -> (&str, Vec<Part<'_>>) {
    let Some(open) = text.find(['(', '[', '{']) else {
        return (text.trim(), Vec::new());
    };

    let mut parts = Vec::new();
    let mut key = "";
    let mut start = open + 1;
    let mut depth = 0_usize;
    let bytes = text.as_bytes();
    for (at, byte) in bytes.iter().enumerate().skip(start) {
        match byte {
            b'(' | b'[' | b'{' => depth += 1,
            b')' | b']' | b'}' if depth > 0 => depth -= 1,
            b':' if depth == 0 && key.is_empty() && bytes.get(at + 1) == Some(&b' ') => {
                key = text[start..at].trim();
                start = at + 1;
            }
            b',' | b')' | b']' | b'}' if depth == 0 => {
                let value = text[start..at].trim();
                parts.extend((!value.is_empty()).then_some((key, value)));
                if *byte != b',' {
                    break;
                }
                key = "";
                start = at + 1;
            }
            _ => {}
        }
    }
    (text[..open].trim(), parts)
}
