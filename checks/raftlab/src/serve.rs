//! `raftlab serve`: the web server of the course, `raftlab-course`.
//!
//! | request | response |
//! |---|---|
//! | `GET /` | the page. Links on other sites may lead to it. |
//! | `GET /api/progress` | the number of states that the running search has found |
//! | `POST /api/CALL` | the result of a [`Call`], such as `play`. It touches no file. |
//! | `GET /api/runs` | the recorded runs |
//! | `GET /api/runs/NAME` | the events of a recorded run, finished or not; the saved page if its journals were deleted |
//!
//! A refusal has status 200, because browsers log any other status as an error.

mod runs;

use std::net::{AddrParseError, Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use axum::extract::{DefaultBodyLimit, Json, Path as Segment, Request, State};
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, X_FRAME_OPTIONS};
use axum::middleware;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use clap::Args;
use raftlab_common::Failure;
use raftlab_course::{Call, Cancel, QUESTION_BYTES_MAX, Question, Refused};
use raftlab_server::http::guard::{self, Access};
use raftlab_terminal::console::Console;
use tokio::sync::Semaphore;

use crate::live::directory::is_run;

/// Default directory of the runs.
const RUNS: &str = "runs";

/// Default address. A browser keeps the learner's work separately for each address.
const ADDRESS: &str = "127.0.0.1:8000";

/// Maximum duration of a request, after it has got its turn.
const DURATION_MAX: Duration = Duration::from_secs(90);

/// Permits for simulations: one for each core.
static SIMULATIONS: LazyLock<Semaphore> =
    LazyLock::new(|| Semaphore::new(std::thread::available_parallelism().map_or(1, usize::from)));

/// Permits for searches. They take seconds and much memory: one runs at a time, and clicks do not wait for it.
static SEARCHES: Semaphore = Semaphore::const_new(1);

/// Number of states that the running search has found.
static STATES: AtomicU64 = AtomicU64::new(0);

/// Arguments of `raftlab serve`.
#[derive(Clone, Debug, Args)]
pub struct ServeArgs {
    /// The directory of a run to open, or a directory of runs to list
    #[arg(default_value = RUNS)]
    pub dir: PathBuf,
    /// Address or port to listen on
    #[arg(long, value_name = "ADDRESS", default_value = ADDRESS, value_parser = address)]
    pub addr: SocketAddr,
    /// Additional host names under which browsers may reach the page
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub host_whitelist: Vec<String>,
    /// Do not open a browser
    #[arg(long)]
    pub no_open: bool,
}

/// A flag that is set when this value is dropped.
#[derive(Default)]
struct CancelOnDrop(Cancel);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Serves the course until Ctrl-C.
///
/// # Errors
///
/// If the address cannot be used, or the directory has no runs.
pub fn serve(args: &ServeArgs, console: &Console) -> Result<u8, Failure> {
    // The default directory may be empty or not exist yet, because the course needs no runs. Any other directory must
    // contain a run.
    let dir = args
        .dir
        .canonicalize()
        .or_else(|_| std::path::absolute(&args.dir))?;
    if args.dir != Path::new(RUNS) && runs::list(&dir).is_empty() {
        let advice = "pass a directory with a record.jsonl, or its parent";
        return Err(Failure::data(format!(
            "{} has no run: {advice}",
            args.dir.display()
        )));
    }

    let listener = TcpListener::bind(args.addr).map_err(|error| {
        let next = SocketAddr::new(args.addr.ip(), args.addr.port().wrapping_add(1));
        Failure::io(format!(
            "cannot listen on {}: {error}; try another port: --addr {next}",
            args.addr
        ))
    })?;
    // If `dir` is a single run, the URL opens that run instead of the first page.
    let fragment = if is_run(&dir) {
        format!("/#run={}", runs::THIS)
    } else {
        String::new()
    };
    let url = format!("http://{}{fragment}", listener.local_addr()?);
    console.print(&format!("open    {url}\n"));
    console.note("Press Ctrl-C to stop");
    if !args.no_open {
        raftlab_terminal::console::open_in_browser(url);
    }

    let access = Access {
        hosts: args.host_whitelist.clone(),
    };
    listen(listener, guarded(course_with_runs(dir), access))?;
    Ok(raftlab_common::exit::OK)
}

/// Serves the course until Ctrl-C, and opens it at an address that ends in `fragment`.
pub(crate) fn course_at(fragment: &str, console: &Console) -> Result<u8, Failure> {
    let listener = TcpListener::bind(ADDRESS).or_else(|_| {
        console.note(&format!(
            "note    {ADDRESS} is in use, so this page starts without your earlier work. If `raftlab serve` \
             runs there, open http://{ADDRESS}/{fragment} instead"
        ));
        TcpListener::bind((Ipv4Addr::LOCALHOST, 0))
    })?;
    let url = format!("http://{}/{fragment}", listener.local_addr()?);
    console.print(&format!("open    {url}\n"));
    console.note("Press Ctrl-C to stop");
    raftlab_terminal::console::open_for_person(url);

    listen(listener, guarded(course(), Access::default()))?;
    Ok(raftlab_common::exit::OK)
}

/// Maximum number of connections. At this limit, the one that has been idle longest is closed.
pub(crate) const CONNECTIONS_MAX: usize = 256;

pub(crate) fn listen(listener: TcpListener, router: axum::Router) -> std::io::Result<()> {
    listener.set_nonblocking(true)?;
    let runtime = tokio::runtime::Runtime::new()?;
    runtime.block_on(async {
        let listener = tokio::net::TcpListener::from_std(listener)?;
        let forever = std::future::pending();
        raftlab_server::http::connections::serve(
            listener,
            router,
            CONNECTIONS_MAX,
            raftlab_course::QUESTION_BYTES_MAX,
            forever,
        )
        .await;
        Ok(())
    })
}

/// Parses an address, or a port of this machine.
fn address(text: &str) -> Result<SocketAddr, AddrParseError> {
    match text.parse::<u16>() {
        Ok(port) => Ok((Ipv4Addr::LOCALHOST, port).into()),
        Err(_) => text.parse(),
    }
}

/// Returns the routes of the page and its calls.
fn page_and_calls() -> axum::Router {
    let page = async || {
        let headers = [(X_FRAME_OPTIONS, "DENY")];
        (headers, text("text/html", raftlab_course::page()))
    };
    let progress = async || Json(STATES.load(Ordering::Relaxed));

    axum::Router::new()
        .route("/api/{call}", post(call))
        .route("/api/progress", get(progress))
        .route("/", get(page))
}

/// Returns the routes of the course, without any recorded runs.
pub(crate) fn course() -> axum::Router {
    page_and_calls().route("/api/runs", get(async || Json([(); 0])))
}

/// Returns the routes of the course, and of the runs in a directory.
fn course_with_runs(dir: PathBuf) -> axum::Router {
    let list = async |State(dir): State<PathBuf>| Json(runs::list(&dir));
    let run = async |State(dir): State<PathBuf>, Segment(name): Segment<String>| {
        compute(&SIMULATIONS, move |_| runs::open(&dir, &name)).await
    };

    axum::Router::new()
        .route("/api/runs", get(list))
        .route("/api/runs/{name}", get(run))
        .with_state(dir)
        .merge(page_and_calls())
}

/// Lets routes refuse the requests of other sites, and those that are too large.
pub(crate) fn guarded(routes: axum::Router, access: Access) -> axum::Router {
    routes
        .layer(middleware::from_fn_with_state(
            Arc::new(access),
            guard::check,
        ))
        .layer(middleware::map_request(admit_links))
        .layer(DefaultBodyLimit::max(QUESTION_BYTES_MAX))
}

/// Lets a link on another site open the page, by removing the header that marks the request as cross-site. This is safe
/// because the page contains no data. The request's `Host` and `Origin` are still checked.
async fn admit_links(mut request: Request) -> Request {
    if request.uri().path() == "/" {
        request.headers_mut().remove("sec-fetch-site");
    }
    request
}

/// Returns a response with this media type and this text.
fn text(media_type: &str, body: impl IntoResponse) -> Response {
    let content_type = format!("{media_type}; charset=utf-8");
    let headers = [
        (CONTENT_TYPE, content_type.as_str()),
        (CACHE_CONTROL, "no-cache"),
    ];
    (headers, body).into_response()
}

async fn call(Segment(call): Segment<Call>, Json(question): Json<Question>) -> Response {
    let permits = if call == Call::Break {
        &SEARCHES
    } else {
        &SIMULATIONS
    };
    compute(permits, move |cancel| {
        let progress = |states| STATES.store(states, Ordering::Relaxed);
        let answer = raftlab_course::answer(call, &question, cancel, &progress)?;
        Ok(text("application/json", answer))
    })
    .await
}

/// Computes a response on a thread of its own, as soon as there is a permit. The web server drops this future when the
/// client closes the connection, which cancels the work.
async fn compute(
    permits: &'static Semaphore,
    work: impl FnOnce(&Cancel) -> Result<Response, Refused> + Send + 'static,
) -> Response {
    let permit = permits.acquire().await;
    let guard = CancelOnDrop::default();
    let cancel = guard.0.clone();
    let thread = tokio::task::spawn_blocking(move || {
        // The thread holds the permit, because it needs a moment to notice that it is cancelled.
        let _permit = permit;
        work(&cancel)
    });

    let result = match tokio::time::timeout(DURATION_MAX, thread).await {
        Ok(joined) => joined.unwrap_or_else(|panic| Err(Refused::bug(panic))),
        Err(_) => Err(Refused::too_large()),
    };
    result.map_err(Json).into_response()
}
