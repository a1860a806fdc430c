//! Storage version migrations.

use kube_model::api::storagemigration_v1::{StorageVersionMigration, StorageVersionMigrationMut};

use crate::prelude::*;

pub(super) struct Migrations;

impl Strategy for Migrations {
    type Object<'a> = StorageVersionMigration<'a>;
    type Mut<'a> = StorageVersionMigrationMut<'a>;
    const RULES: Rules =
        Rules::named(Format::DnsSubdomain).standard_finalizers().resets(&["status"]).conditional();

    fn validate_create(migration: StorageVersionMigration<'_>, _: &Context<'_>, e: &mut Errors) {
        let resource = migration.spec().resource();
        e.check(resource.resource())
            .required_because("resource is required to be set")
            .format(Format::Dns1035Label);
        e.check(resource.group()).optional().format(Format::DnsSubdomain);
    }

    fn validate_update(migration: Self::Object<'_>, old: Self::Object<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(migration, cx, e);
        if !migration.spec().same(old.spec()) {
            let shown = format!(r#"{{"Resource":{}}}"#, migration.spec().resource().json());
            e.invalid_shown(migration.spec(), &shown, "field is immutable");
        }
    }
}

pub(super) struct Status;

impl Subresource for Status {
    type Object<'a> = StorageVersionMigration<'a>;
    type Mut<'a> = StorageVersionMigrationMut<'a>;
    const RESETS: &'static [&'static str] = &["metadata", "spec"];

    fn validate(migration: Self::Object<'_>, old: Self::Object<'_>, _: &Context<'_>, e: &mut Errors) {
        let version = migration.status().resource_version();
        let conditions = migration.status().conditions();
        let is_number =
            !version.get().starts_with('0') && version.get().bytes().all(|byte| byte.is_ascii_digit());
        e.check(version).that(is_number, format!("resource version is not well formed: {version}"));
        if old.status().resource_version().is_set() {
            e.check(version).immutable(old.status().resource_version());
        }
        e.conditions(conditions);
        let has_ended_twice = is(migration, "Succeeded") && is(migration, "Failed");
        if has_ended_twice {
            let why = "Both success and failed conditions cannot be true at the same time";
            e.invalid_shown(conditions, &in_order(conditions), why);
        }
        for (kind, word) in [("Succeeded", "Success"), ("Failed", "Failed")] {
            if is(old, kind) && !is(migration, kind) {
                e.invalid_shown(
                    conditions,
                    &in_order(conditions),
                    format!("{word} condition cannot be set to false once it is true"),
                );
            }
        }
    }
}

fn is(migration: StorageVersionMigration<'_>, kind: &str) -> bool {
    let mut conditions = migration.status().conditions().iter();
    conditions
        .find(|condition| condition.r#type() == kind)
        .is_some_and(|condition| condition.status() == "True")
}
