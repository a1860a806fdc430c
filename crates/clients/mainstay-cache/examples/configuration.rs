//! A program whose configuration can change while it runs. Invalid changes are refused, and the last valid
//! configuration stays in use.
//!
//! ```sh
//! mainstay demo --stay                       # shows its endpoint
//! export ETCDCTL_ENDPOINTS=http://127.0.0.1:PORT
//! cargo run --example configuration &
//! etcdctl put example/config/greeting "good evening"
//! etcdctl put example/config/pause 1
//! etcdctl put example/config/pause soon      # refused
//! ```

use std::{error::Error, time::Duration};

use mainstay_cache::{Cache, Configuration, Snapshot};
use mainstay_client::{Client, Settings};
use tokio::time::sleep;

#[derive(Debug)]
struct Greeting {
    text: String,
    pause: Duration,
}

/// Missing keys have default values.
fn read(keys: &Snapshot) -> Result<Greeting, String> {
    let value = |name: &str| keys.get(format!("example/config/{name}")).map(|entry| entry.value.to_string());
    let pause = value("pause").unwrap_or_else(|| "5".to_owned());
    let seconds =
        pause.parse().map_err(|_| format!("pause is {pause:?}, which is not a number of seconds"))?;
    let text = value("greeting").unwrap_or_else(|| "hello".to_owned());
    Ok(Greeting { text, pause: Duration::from_secs(seconds) })
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let client = Client::connect(Settings::from_env()).await?;
    let cache = Cache::open(&client, "example/config/").await?;
    let mut configuration = Configuration::new(&cache, read)?;
    loop {
        let greeting = configuration.current();
        println!("{}", greeting.text);
        tokio::select! {
            () = sleep(greeting.pause) => {}
            changed = configuration.next() => match changed {
                Ok(new) => println!("now: {new:?}"),
                Err(refused) => eprintln!("{refused}"),
            },
        }
    }
}
