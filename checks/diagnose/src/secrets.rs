//! Makes the words of servers fit to be printed: without secrets, and not too long.

use std::sync::LazyLock;

use regex::{Captures, Regex};

use crate::systems::regex;

/// Endings of names whose values are secret, and of names that also occur in ordinary sentences before a colon.
const NAMES: &str = "token|password|passwd|passphrase|passcode|secret|credentials?|authorization|cookie|encrypt|\
                     (?:api|access|private|unseal|recovery|master|license|account)[-_]?key|(?:unseal|recovery) key";
const COMMON_NAMES: &str =
    "keys?|(?:\\b|_)(?:pass|pwd|pw|pin|psk|otp|auth|sig|signature|jwt|session|salt)";
const SUFFIX: &str = r"(?:[-_]?(?:id|key|access_key|value|hash|b64|base64))? ?\d*";

static SECRET_NAME: LazyLock<Regex> =
    LazyLock::new(|| regex(&format!("(?i-u:{NAMES}|{COMMON_NAMES}){SUFFIX}$")));

/// Text that follows the name of a secret, the password after a user's name, and the tokens of Vault, k3s and JWT.
///
/// The group of each alternative is what stays before the mask. `at` stays after it.
static SECRET: LazyLock<Regex> = LazyLock::new(|| {
    let name = format!("(?i-u:(?:{NAMES}){SUFFIX})");
    let any_name = format!("(?i-u:(?:{NAMES}|{COMMON_NAMES}){SUFFIX})");
    // In a list of arguments, a comma stands between a flag and its value.
    let comma = r#"\\?["'], ?"#;
    let label = format!(r#"(?:{any_name}(?:\\?["'])? ?[=:] ?|-{name} |-{any_name}{comma})"#);
    let user_label =
        format!(r#"(?:(?i-u:user(?:name)?)(?:[ =]|{comma}|\\?": ?)|[ "']-u(?:{comma}| ?))"#);
    let account = "[A-Za-z0-9_.@-]+:";

    // Within quotes, a secret may have spaces. They may open before the value, the account, or the whole argument.
    let flag = format!("-[a-z_-]*(?:{name}=|user={account})");
    let opening = |quote: &str| {
        format!("({label}{quote}|{user_label}(?:{quote}{account}|{account}{quote})|{quote}{flag})")
    };
    let quoted = format!(
        r#"{}(?:\\.|[^"])+|{}[^"]+"#,
        opening("\""),
        opening(r#"\\""#)
    );
    let enclosed = format!(r"{}[^']+|({label}\[)[^\]]+", opening("'"));

    let scheme = "(?:Basic |Bearer )?";
    let word = r#"(?:\\ |[^ "])+"#;
    let plain = format!(
        "({any_name}={scheme}|{name}(?: = |: ?){scheme}|-[a-z_-]*{name} |Bearer |/acl/token/){word}"
    );
    let login = format!("({user_label}{account}){word}");
    let user = r#"([A-Za-z0-9_/]:)[^ /:@][^ "]*(?<at>@)"#;
    let pem = r"(PRIVATE KEY-----).+";
    let bare = "hv[sbr]\\.[A-Za-z0-9_-]{20,}|[sb]\\.[A-Za-z0-9]{24,}|K10[0-9a-f]{64}[^ ]*|eyJ[A-Za-z0-9_.-]{30,}|\
                A[KS]IA[A-Z0-9]{16}";
    regex(&[&quoted, &enclosed, &plain, &login, user, pem, bare].join("|"))
});

/// Returns whether a field with this name holds a secret.
pub fn is_secret_name(name: &str) -> bool {
    SECRET_NAME.is_match(name)
}

/// Returns the text with `***` in place of everything that looks like a secret, and of the `known` ones.
pub fn hide(text: &str, known: &[String]) -> String {
    let mut text = text.to_string();
    for secret in known {
        text = text.replace(secret, "***");
    }

    let masked = |found: &Captures<'_>| {
        let label = found.iter().skip(1).flatten().next();
        let before = label.map_or("", |group| group.as_str());
        let after = found.name("at").map_or("", |group| group.as_str());
        format!("{before}***{after}")
    };
    SECRET.replace_all(&text, masked).into_owned()
}

/// Leaves out the middle of a text that is longer than `bytes`. It cuts only at spaces, because a part of a word could
/// be a part of a secret that `hide` no longer recognizes.
pub fn shorten(text: &str, bytes: usize) -> String {
    if text.len() <= bytes {
        return text.to_string();
    }
    let spaces = || text.match_indices(' ').map(|(index, _)| index);
    let head = spaces()
        .take_while(|index| *index <= bytes * 3 / 5)
        .last()
        .unwrap_or(0);
    let tail = spaces()
        .find(|index| text.len() - index <= bytes * 2 / 5)
        .unwrap_or(text.len());
    format!("{} …{}", &text[..head], &text[tail..])
}
