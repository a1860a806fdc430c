//! A small controller. For each key `example/specs/NAME` whose value is a number, it maintains that many keys
//! `example/copies/NAME/0`, `/1` and so on. If several processes run it, one is active, and another one takes over if
//! it dies.
//!
//! ```sh
//! mainstay demo --stay                       # shows its endpoint
//! export ETCDCTL_ENDPOINTS=http://127.0.0.1:PORT
//! cargo run --example copies &
//! etcdctl put example/specs/web 3
//! etcdctl del example/copies/web/1           # is created again
//! etcdctl put example/specs/web many         # reports an error, without any other effect
//! ```

use mainstay_client::{Client, Error, Key, Settings};
use mainstay_controller::{Controller, Failure, Index, Informer, Next, Object, Options, Reconcile, Work};

/// The key in `example/specs/` that a copy belongs to.
fn owner(copy: &Object<()>) -> Option<Key> {
    let (name, _) = copy.key.to_str().ok()?.strip_prefix("example/copies/")?.rsplit_once('/')?;
    Some(format!("example/specs/{name}").into())
}

struct Copies {
    /// A `u8` limits the damage that a typo can do.
    specs: Informer<u8>,
    copies: Informer<()>,
    by_owner: Index<()>,
}

impl Reconcile for Copies {
    async fn reconcile(&self, work: &Work) -> Result<Next, Failure> {
        // If the spec is not a number, this returns an error and keeps the existing copies. If the spec was
        // deleted, the number is 0.
        let wanted = self.specs.view().get(work.key())?.map_or(0, |spec| spec.value);
        let name = work.key().to_str()?.strip_prefix("example/specs/").ok_or("not a spec")?;
        let wanted: Vec<Key> = (0..wanted).map(|n| format!("example/copies/{name}/{n}").into()).collect();

        let copies = self.copies.view();
        for copy in copies.find(&self.by_owner, work.key()).filter(|copy| !wanted.contains(&copy.key)) {
            println!("deletes {}", copy.key);
            work.delete(&copy.key).await?;
        }
        for key in &wanted {
            if copies.get(key)?.is_none() {
                println!("creates {key}");
                work.create(key, "").await?;
            }
        }
        Ok(Next::Change)
    }

    fn leads(&self, leads: bool) {
        println!("{}", if leads { "leads" } else { "leads no longer" });
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Error> {
    let client = Client::connect(Settings::from_env()).await?;
    let number = |entry: &mainstay_client::Entry| entry.value.to_string().parse::<u8>();
    let specs = Informer::open(&client, "example/specs/", number).await?;
    let by_owner = Index::new(owner);
    let copies = Options::new(|_| Ok::<_, Failure>(())).index(&by_owner);
    let copies = copies.open(&client, "example/copies/").await?;

    let name = std::process::id().to_string();
    let controller = Controller::new(&specs).owns(&copies, owner).elected("example/controller", name);
    let stop = async { drop(tokio::signal::ctrl_c().await) };
    controller.run(Copies { specs, copies, by_owner }, stop).await
}
