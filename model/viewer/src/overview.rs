//! Pages that summarize several runs and link to them, for `check`, `raftlab run all` and `raftlab compare`.

mod table;

use raftlab_common::Verdict;

pub use self::table::{Cell, Table, Tone};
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
    /// Short statements, each with a label.
    pub facts: Vec<(String, String)>,
    /// Tables.
    pub tables: Vec<Table>,
    /// Heights of the bars of a chart.
    pub bars: Vec<u64>,
    /// Text whose lines must stay as they are.
    pub drawing: String,
    /// Paragraphs in small print, below all these.
    pub remarks: Vec<String>,
    /// Further short statements, at the end.
    pub later_facts: Vec<(String, String)>,
    /// Links to other pages: text and address.
    pub links: Vec<(String, String)>,
}

impl Part {
    /// Creates a part that has only a `title`.
    pub fn titled(title: &str) -> Part {
        Part {
            title: title.into(),
            ..Part::default()
        }
    }

    /// Returns whether the part has more than a title and paragraphs.
    pub fn has_content(&self) -> bool {
        let has_rows = self.tables.iter().any(|table| !table.rows.is_empty());
        self.verdict.is_some() || has_rows || !self.facts.is_empty() || !self.bars.is_empty()
    }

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
    let mut body = paragraphs(&part.text);
    body += &facts(&part.facts);
    body.extend(part.tables.iter().map(Table::html));
    if !part.drawing.is_empty() {
        let lines: Vec<_> = part.drawing.lines().map(escape).collect();
        body.extend([r#"<pre tabindex="0">"#, &lines.join("\n"), "</pre>\n"]);
    }
    body += &table::bars(&part.bars);
    for remark in &part.remarks {
        body.extend(["<small>", &marked(remark), "</small>\n"]);
    }
    body += &facts(&part.later_facts);
    body += &links(&part.links);
    format!("<section>\n<h2>{badge}{title}</h2>\n{body}</section>\n")
}

fn badge(verdict: Verdict) -> String {
    let tone = match verdict {
        Verdict::Verified | Verdict::Passed => "good",
        Verdict::ViolatedAsExpected | Verdict::Incomplete | Verdict::Vacuous => "doubtful",
        _ => "bad",
    };
    format!("<b class=\"{tone}\">{verdict}</b> ")
}

fn facts(facts: &[(String, String)]) -> String {
    if facts.is_empty() {
        return String::new();
    }
    let fact = |(label, text): &(String, String)| {
        format!("<dt>{}</dt><dd>{}</dd>\n", escape(label), marked(text))
    };
    format!(
        "<dl>\n{}</dl>\n",
        facts.iter().map(fact).collect::<String>()
    )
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
