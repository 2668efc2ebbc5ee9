//! Pages that summarize several runs and link to them, for `check`, `raftlab run all` and `raftlab compare`.

use raftlab_common::Verdict;

use crate::{escape, fill};

/// A part of the page, usually about one run.
#[derive(Clone, Debug, Default)]
pub struct Part {
    /// Heading.
    pub title: String,
    /// Verdict, if the part has one.
    pub verdict: Option<Verdict>,
    /// Paragraphs.
    pub text: Vec<String>,
    /// Lines of evidence.
    pub evidence: Vec<String>,
    /// True if the evidence is a table or a drawing. Its lines are then not wrapped.
    pub has_columns: bool,
    /// Rows of a table. The first is its head.
    pub table: Vec<Comparison>,
    /// Links to other pages: text and address.
    pub links: Vec<(String, String)>,
}

/// A row of a table that compares two runs: a name, and a value for each run.
#[derive(Clone, Debug, Default)]
pub struct Comparison {
    /// The name and both values.
    pub cells: [String; 3],
    /// True if the difference matters. The row is then highlighted.
    pub differs: bool,
}

impl Part {
    /// Creates the part about a run in the directory `name`, which is next to the page. `text` explains the verdict.
    pub fn of_run(name: &str, title: &str, verdict: Verdict, text: &str) -> Part {
        Part {
            title: title.to_string(),
            verdict: Some(verdict),
            text: vec![text.to_string()],
            links: vec![("the story".to_string(), format!("{name}/index.html"))],
            ..Part::default()
        }
    }
}

/// Escapes a text for HTML. What is between backquotes becomes code.
fn marked(text: &str) -> String {
    let mut html = String::new();
    for (index, part) in text.split('`').map(escape).enumerate() {
        let is_code = index % 2 == 1;
        if is_code {
            html.extend(["<code>", &part, "</code>"]);
        } else {
            html.push_str(&part);
        }
    }
    html
}

/// Returns a page that needs no other files, except those that it links.
pub fn page(title: &str, intro: &[String], parts: &[Part]) -> String {
    let fields = [
        ("{{title}}", escape(&title.replace('`', ""))),
        ("{{heading}}", marked(title)),
        ("{{intro}}", paragraphs(intro)),
        ("{{parts}}", parts.iter().map(section).collect()),
    ];
    fill(include_str!("overview.html"), &fields)
}

fn paragraphs(texts: &[String]) -> String {
    let paragraphs: Vec<_> = texts
        .iter()
        .map(|text| format!("<p>{}</p>\n", marked(text)))
        .collect();
    paragraphs.concat()
}

fn section(part: &Part) -> String {
    let badge = part.verdict.map_or_default(badge);
    let title = marked(&part.title);
    let body = [
        paragraphs(&part.text),
        evidence(part),
        table(&part.table),
        links(&part.links),
    ]
    .concat();
    format!("<section>\n<h2>{badge}{title}</h2>\n{body}</section>\n")
}

fn badge(verdict: Verdict) -> String {
    let tone = match verdict {
        Verdict::Verified | Verdict::Passed => "good",
        Verdict::ViolatedAsExpected => "expected",
        _ => "bad",
    };
    format!("<b class=\"{tone}\">{verdict}</b> ")
}

/// Returns the lines of evidence as HTML, collapsed if the verdict is VERIFIED.
fn evidence(part: &Part) -> String {
    if part.evidence.is_empty() {
        return String::new();
    }

    let attributes = if part.has_columns {
        " class=\"columns\" tabindex=\"0\""
    } else {
        ""
    };
    let lines: Vec<_> = part.evidence.iter().map(|line| escape(line)).collect();
    let text = format!("<pre{attributes}>{}</pre>\n", lines.join("\n"));

    if part.verdict == Some(Verdict::Verified) {
        format!("<details><summary>Evidence</summary>\n{text}</details>\n")
    } else {
        text
    }
}

fn table(rows: &[Comparison]) -> String {
    let [head, body @ ..] = rows else {
        return String::new();
    };
    let head = table_row("th", head);
    let body: String = body.iter().map(|row| table_row("td", row)).collect();
    format!("<table>\n{head}{body}</table>\n")
}

/// Returns a row whose cells are elements with this `tag`.
fn table_row(tag: &str, row: &Comparison) -> String {
    let class = if row.differs {
        " class=\"differs\""
    } else {
        ""
    };
    let cells = row
        .cells
        .each_ref()
        .map(|text| format!("<{tag}>{}</{tag}>", marked(text)));
    format!("<tr{class}>{}</tr>\n", cells.concat())
}

fn links(links: &[(String, String)]) -> String {
    if links.is_empty() {
        return String::new();
    }
    let links: Vec<_> = links
        .iter()
        .map(|(text, address)| link(text, address))
        .collect();
    format!("<p>{}</p>\n", links.join(" · "))
}

fn link(text: &str, address: &str) -> String {
    format!("<a href=\"{}\">{}</a>", escape(address), escape(text))
}
