//! Pages that summarize several runs and link to them, for `check`, `raftlab run all`, `raftlab compare` and `raftlab assignment`.

use raftlab_verdict::Verdict;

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
    /// Evidence of several systems, such as etcd and the simulator, shown side by side in place of `evidence`.
    pub systems: Vec<Evidence>,
    /// True if the evidence is a table or a drawing. Its lines are then not wrapped.
    pub has_columns: bool,
    /// Rows of a table. The first is its head.
    pub table: Vec<Row>,
    /// Links to other pages: text and address.
    pub links: Vec<(String, String)>,
}

/// Evidence from one Raft implementation.
#[derive(Clone, Debug, Default)]
pub struct Evidence {
    /// Name and version of the Raft implementation that was tested, such as raftlab or etcd.
    pub system: String,
    /// Lines of evidence.
    pub lines: Vec<String>,
    /// Address of the page about the run. Empty if there was none.
    pub story: String,
}

/// A row of a table that compares two runs: a name, and a value for each run.
#[derive(Clone, Debug, Default)]
pub struct Row {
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
    let parts = text.split('`').map(escape).enumerate();
    parts
        .map(|(at, part)| {
            if at % 2 == 0 {
                part
            } else {
                format!("<code>{part}</code>")
            }
        })
        .collect()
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

fn paragraphs(all: &[String]) -> String {
    let all: Vec<_> = all
        .iter()
        .map(|text| format!("<p>{}</p>\n", marked(text)))
        .collect();
    all.concat()
}

fn section(part: &Part) -> String {
    let verdict = part.verdict.map_or(String::new(), |verdict| {
        let tone = match verdict {
            Verdict::Verified => "good",
            Verdict::ViolatedAsExpected => "expected",
            _ => "bad",
        };
        format!("<b class=\"{tone}\">{verdict}</b> ")
    });
    let text = paragraphs(&part.text);
    let evidence = evidence(part) + &systems(&part.systems);
    let table = match &part.table[..] {
        [] => String::new(),
        [head, rows @ ..] => {
            let rows: String = rows.iter().map(|cells| row("td", cells)).collect();
            format!("<table>\n{}{rows}</table>\n", row("th", head))
        }
    };
    let links = part
        .links
        .iter()
        .map(|(name, to)| format!("<a href=\"{}\">{}</a>", escape(to), escape(name)));
    let links = links.collect::<Vec<_>>().join(" · ");
    let links = if links.is_empty() {
        links
    } else {
        format!("<p>{links}</p>\n")
    };
    let title = marked(&part.title);
    format!("<section>\n<h2>{verdict}{title}</h2>\n{text}{evidence}{table}{links}</section>\n")
}

/// Returns the lines of evidence as HTML, collapsed if the verdict is VERIFIED.
fn evidence(
    Part {
        evidence,
        has_columns,
        verdict,
        ..
    }: &Part,
) -> String {
    if evidence.is_empty() {
        return String::new();
    }
    let class = if *has_columns {
        " class=\"columns\" tabindex=\"0\""
    } else {
        ""
    };
    let lines: Vec<_> = evidence.iter().map(|line| escape(line)).collect();
    let text = format!("<pre{class}>{}</pre>\n", lines.join("\n"));
    if *verdict != Some(Verdict::Verified) {
        return text;
    }
    format!("<details><summary>Evidence</summary>\n{text}</details>\n")
}

fn systems(all: &[Evidence]) -> String {
    let system = |Evidence {
                      system,
                      lines,
                      story,
                  }: &Evidence| {
        let name = match story.as_str() {
            "" => escape(system),
            story => format!("<a href=\"{}\">{}</a>", escape(story), escape(system)),
        };
        let lines: Vec<_> = lines.iter().map(|line| escape(line.trim_start())).collect();
        format!(
            "<div><h3>{name}</h3>\n<pre>{}</pre></div>\n",
            lines.join("\n")
        )
    };
    let systems: String = all.iter().map(system).collect();
    if systems.is_empty() {
        systems
    } else {
        format!("<div class=\"systems\">\n{systems}</div>\n")
    }
}

fn row(cell: &str, Row { cells, differs }: &Row) -> String {
    let class = if *differs { " class=\"differs\"" } else { "" };
    let cells = cells
        .each_ref()
        .map(|text| format!("<{cell}>{}</{cell}>", marked(text)));
    format!("<tr{class}>{}</tr>\n", cells.concat())
}
