//! Removes the macros around the safety rules, so that tools can look at what is inside.

use std::ops::Range;

use anyhow::Result;
use syn::parse::{ParseStream, Parser};
use syn::punctuated::Punctuated;
use syn::spanned::Spanned;
use syn::visit::{Visit, visit_file};
use syn::{Expr, Macro, Pat, Token};

/// Byte ranges of a macro call that are kept when the macro is removed.
type Kept = Vec<Range<usize>>;

/// Replaces `guard!(self, Name, x)` by `guard(x)`, `rule!(self, Name, x)` by `rule(x)`, and `matches!(x, pattern if y)`
/// by `matches(x, y)`. Spaces keep everything in its place.
pub fn without_macros(text: &str) -> Result<String> {
    let mut text = text.to_string();
    loop {
        let mut macros = Macros(Vec::new());
        visit_file(&mut macros, &syn::parse_file(&text)?);
        if macros.0.is_empty() {
            return Ok(text);
        }

        let mut bytes = text.into_bytes();
        for (call, kept) in macros.0 {
            for index in call {
                let is_kept = kept.iter().any(|range| range.contains(&index));
                if !is_kept && bytes[index] != b'\n' {
                    bytes[index] = b' ';
                }
            }
        }
        text = String::from_utf8(bytes)?;
    }
}

/// Range of each macro call, and the ranges in it that stay. Calls inside other calls are not visited.
struct Macros(Vec<(Range<usize>, Kept)>);

impl Visit<'_> for Macros {
    fn visit_macro(&mut self, call: &Macro) {
        let parser: fn(ParseStream) -> syn::Result<Kept> =
            match call.path.get_ident().map(ToString::to_string).as_deref() {
                Some("guard" | "rule") => rule_value,
                Some("matches") => match_operands,
                _ => return,
            };
        let Ok(operands) = parser.parse2(call.tokens.clone()) else {
            return;
        };

        let delimiters = call.delimiter.span();
        let mut kept = vec![
            call.path.span().byte_range(),
            delimiters.open().byte_range(),
            delimiters.close().byte_range(),
        ];
        kept.extend(operands);
        self.0.push((call.span().byte_range(), kept));
    }
}

/// Returns the position of `value` in `self, Name, value` or `self, Name(context), value`.
fn rule_value(input: ParseStream) -> syn::Result<Kept> {
    let arguments = Punctuated::<Expr, Token![,]>::parse_terminated(input)?;
    Ok(arguments
        .iter()
        .skip(2)
        .map(|value| value.span().byte_range())
        .collect())
}

/// Returns the positions of `value`, the comma, and `condition` in `value, pattern if condition`.
fn match_operands(input: ParseStream) -> syn::Result<Kept> {
    let value: Expr = input.parse()?;
    let comma: Token![,] = input.parse()?;
    Pat::parse_multi_with_leading_vert(input)?;
    let mut kept = vec![value.span().byte_range(), comma.span().byte_range()];
    if input.parse::<Option<Token![if]>>()?.is_some() {
        kept.push(input.parse::<Expr>()?.span().byte_range());
    }
    input.parse::<Option<Token![,]>>()?;
    Ok(kept)
}
