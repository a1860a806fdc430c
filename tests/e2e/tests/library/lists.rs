//! Lists that are read in pages.

use mainstay_client::{Error, Keys};

use crate::library::{connect, with_server};

#[test]
fn pages_are_of_one_revision() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        for batch in 0..10 {
            let mut txn = client.txn();
            for key in 0..100 {
                txn = txn.then(mainstay_client::Op::put(format!("a/{batch}{key:02}"), "1"));
            }
            txn.commit().await.unwrap();
        }
        let mut range = client.range(Keys::prefix("a/"));
        let first = range.next().await.unwrap().unwrap();
        assert_eq!(first.key, "a/000");
        let revision = range.revision().unwrap();
        // Changes after the first page are not visible.
        client.delete(Keys::range("a/900".."a/950")).await.unwrap();
        client.put("a/999", "2").await.unwrap();
        let mut seen = 1;
        while let Some(entry) = range.next().await.unwrap() {
            assert!(entry.value == "1" && entry.mod_revision <= revision, "{entry:?}");
            seen += 1;
        }
        assert_eq!(seen, 1000);
        assert_eq!(client.range(Keys::prefix("a/")).count().await.unwrap(), 950);
        let some = client.range(Keys::from_key("a/1")).limit(70).await.unwrap();
        assert_eq!((some.entries.len(), &some.entries[69].key), (70, &"a/169".into()));

        // If the list's revision is compacted meanwhile, the error says where to continue.
        let mut late = client.range(Keys::all()).keys_only();
        assert!(late.next().await.unwrap().unwrap().value.is_empty());
        let last = client.put("b", "1").await.unwrap();
        client.compact(last).await.unwrap();
        let error = loop {
            match late.next().await {
                Ok(entry) => assert!(entry.is_some(), "the list ended"),
                Err(error) => break error,
            }
        };
        assert!(matches!(error, Error::Compacted { oldest } if oldest == last), "{error:?}");
    });
}

#[test]
fn large_values_come_in_small_pages() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        let value = "x".repeat(1 << 20);
        for key in 0..24 {
            client.put(format!("{key:02}"), value.as_str()).await.unwrap();
        }
        let mut range = client.range(Keys::all());
        let mut seen = 0;
        while let Some(entry) = range.next().await.unwrap() {
            assert_eq!((entry.key.to_string(), entry.value.len()), (format!("{seen:02}"), 1 << 20));
            seen += 1;
        }
        assert_eq!(seen, 24);
    });
}
