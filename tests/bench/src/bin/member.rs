//! `member PORT DIR` serves as the only member of a cluster, without subcommands, HTTP endpoints or TLS. It
//! builds much faster than `mainstay` and serves calls with the same code, so profiling its threads shows the
//! effect of a change. Unused memory is returned to the OS after a second, not after 100 ms as in `mainstay`.

use std::{env, process::ExitCode, sync::Arc};

use vfs::RealDisk;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let args: Vec<String> = env::args().skip(1).collect();
    let [port, dir] = args.as_slice() else {
        eprintln!("usage: member PORT DIR");
        return ExitCode::from(2);
    };
    match serve(port, dir) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

/// Serves until the process is killed.
fn serve(port: &str, dir: &str) -> Result<(), Box<dyn std::error::Error>> {
    let url = format!("http://127.0.0.1:{port}");
    let listeners = vec![rpc::Listener::parse(&url, rpc::Traffic::All)?];
    let sockets = rpc::open(&rpc::Listen { listeners, ..rpc::Listen::default() })?;
    let config = node::Config { advertise_client_urls: vec![url], ..node::Config::new("default", dir) };
    let member = node::start(config, Arc::new(RealDisk))?;
    let handle = member.handle();
    let server = rpc::serve(settings(), sockets, move || rpc::MemberClient::new(&handle))?;
    println!("{:?}", server.addresses());
    loop {
        std::thread::park();
    }
}

fn settings() -> rpc::Config {
    let unknown = rpc::Versions { server: "0.0.0".into(), cluster: None, storage: None };
    rpc::Config {
        limits: rpc::Limits::default(),
        network_threads: 1,
        keepalive: rpc::Keepalive::default(),
        election_timeout: std::time::Duration::from_secs(1),
        bcrypt_cost: 10,
        tokens: Arc::default(),
        handling_histogram: true,
        pages: rpc::Pages {
            metrics: Arc::new(|_| rpc::MetricsPage { content_type: "text/plain", body: String::new() }),
            versions: Arc::new(move || unknown.clone()),
            debug_vars: Arc::new(|_| Vec::new()),
            profiles: false,
            command_line: Vec::new(),
            public_command_line: Vec::new(),
            cors: Vec::new(),
            names: Default::default(),
            host_whitelist: Vec::new(),
            gateway: false,
            gateway_cert_auth: false,
        },
        routes: serve::Routes::default(),
        peer_guard: None,
        notify: Arc::new(|notice| eprintln!("{notice:?}")),
        audit: None,
        tracer: None,
        slow: rpc::Slow::default(),
        page_calls: None,
        insight: None,
    }
}
