//! Role bindings and cluster role bindings.

use kube_model::api::rbac_v1::{
    ClusterRoleBinding, ClusterRoleBindingMut, RoleBinding, RoleBindingMut, RoleRef, Subject, SubjectMut,
};

use crate::prelude::*;

const GROUP: &str = "rbac.authorization.k8s.io";

pub(super) struct RoleBindings;

impl Strategy for RoleBindings {
    type Object<'a> = RoleBinding<'a>;
    type Mut<'a> = RoleBindingMut<'a>;
    const RULES: Rules = Rules::named(Format::PathSegment).standard_finalizers().upsert();

    fn defaults(mut binding: RoleBindingMut<'_>) {
        binding.subjects().into_iter().for_each(default_group);
    }

    fn validate_create(binding: RoleBinding<'_>, _: &Context<'_>, e: &mut Errors) {
        role(binding.role_ref(), &["Role", "ClusterRole"], e);
        binding.subjects().iter().for_each(|one| subject(one, e));
    }

    fn validate_update(binding: RoleBinding<'_>, old: RoleBinding<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(binding, cx, e);
        same_role(binding.role_ref(), old.role_ref(), e);
    }
}

pub(super) struct ClusterRoleBindings;

impl Strategy for ClusterRoleBindings {
    type Object<'a> = ClusterRoleBinding<'a>;
    type Mut<'a> = ClusterRoleBindingMut<'a>;
    const RULES: Rules = RoleBindings::RULES;

    fn defaults(mut binding: ClusterRoleBindingMut<'_>) {
        binding.subjects().into_iter().for_each(default_group);
    }

    fn validate_create(binding: ClusterRoleBinding<'_>, _: &Context<'_>, e: &mut Errors) {
        role(binding.role_ref(), &["ClusterRole"], e);
        for one in binding.subjects() {
            subject(one, e);
            if one.kind() == "ServiceAccount" {
                e.check(one.namespace()).required();
            }
        }
    }

    fn validate_update(
        binding: ClusterRoleBinding<'_>,
        old: ClusterRoleBinding<'_>,
        cx: &Context<'_>,
        e: &mut Errors,
    ) {
        Self::validate_create(binding, cx, e);
        same_role(binding.role_ref(), old.role_ref(), e);
    }
}

fn default_group(mut subject: SubjectMut<'_>) {
    if subject.read().kind().is_any(&["User", "Group"]) {
        subject.api_group().set_default(GROUP);
    }
}

fn role(role: RoleRef<'_>, kinds: &[&str], e: &mut Errors) {
    e.check(role.api_group()).one_of(&[GROUP]);
    e.check(role.kind()).one_of(kinds);
    e.check(role.name()).required().format(Format::PathSegment);
}

/// Permission to change a binding does not include permission to bind a different role.
fn same_role(role: RoleRef<'_>, old: RoleRef<'_>, e: &mut Errors) {
    if !role.same(old) {
        e.invalid_shown(role, &go_struct(role), "field is immutable");
    }
}

fn subject(subject: Subject<'_>, e: &mut Errors) {
    e.check(subject.name()).required();
    if subject.kind() == "ServiceAccount" {
        e.check(subject.name()).optional().format(Format::DnsSubdomain);
        e.check(subject.api_group()).one_of(&[""]);
    } else if e.check(subject.kind()).one_of(&["ServiceAccount", "User", "Group"]).ok() {
        e.check(subject.api_group()).one_of(&[GROUP]);
    }
}
