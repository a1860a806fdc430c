//! A program that uses an embedded store to count how often it has been started. The first argument is the data
//! directory.

use mainstay_server::{Config, Member};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let data_dir = std::env::args().nth(1).ok_or("name a data directory")?;
    let member = Member::start(Config::new(data_dir))?;
    let client = member.client().await?;
    client.put("started", "yes").await?;
    let entry = client.get("started").await?.ok_or("the key is missing")?;
    println!("start number {}, at {}", entry.version, member.endpoints().join(","));
    Ok(member.stop()?)
}
