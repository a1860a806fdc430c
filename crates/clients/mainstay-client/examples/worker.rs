//! Several workers, of which one is active. If it dies, another one takes over.
//!
//! ```sh
//! mainstay demo --stay                       # shows its endpoint
//! export ETCDCTL_ENDPOINTS=http://127.0.0.1:PORT
//! cargo run --example worker -- one &
//! cargo run --example worker -- two
//! ```

use std::{env, time::Duration};

use mainstay_client::{Client, Compare, Error, Leader, Op, Revision, Settings};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Error> {
    let name = env::args().nth(1).unwrap_or_else(|| std::process::id().to_string());
    let client = Client::connect(Settings::from_env()).await?;
    loop {
        // If this process dies, another worker becomes the leader after 5 seconds.
        let session = client.session(Duration::from_secs(5)).await?;
        println!("{name} waits");
        let leader = tokio::select! {
            leader = session.campaign("example/worker", name.as_str()) => leader,
            _ = tokio::signal::ctrl_c() => return session.close().await,
        };
        let leader = match leader {
            Err(Error::Lost { .. }) => continue,
            leader => leader?,
        };
        println!("{name} leads");
        tokio::select! {
            done = work(&client, &leader) => done?,
            () = leader.lost() => println!("{name} leads no longer"),
            _ = tokio::signal::ctrl_c() => return leader.resign().await,
        }
    }
}

/// Returns when another worker may have become the leader.
async fn work(client: &Client, leader: &Leader) -> Result<(), Error> {
    let mut last = client.get("example/step").await?.map_or(Revision(0), |entry| entry.mod_revision);
    for step in 1.. {
        // The fence ensures that this is only written while we lead, even if this process was suspended for a
        // while. The other condition makes it safe to retry the request after a broken connection: a delayed
        // first attempt cannot replace a later step.
        let unchanged = Compare::mod_revision("example/step").equals(last);
        let put = Op::put("example/step", step.to_string());
        let write = client.txn().when(leader.fence()).when(unchanged).then(put).idempotent();
        let written = write.commit().await?;
        if !written.succeeded {
            break;
        }
        last = written.revision;
        println!("step {step}");
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    Ok(())
}
