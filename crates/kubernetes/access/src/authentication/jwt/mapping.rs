//! Maps the claims of a verified token to a user, if both pass the configured validation rules.

use kube_cel::{ANY, COST_MAX, Form, Program, Val};
use kube_json::{Value, json};
use kube_model::{
    object::{list, text},
    user::User,
};

use crate::{authentication::CREDENTIAL, files::check_fields};

/// Where a part of the user comes from.
enum Source {
    Claim { name: String, prefix: String },
    Expression(Program),
}

enum Rule {
    Equals { claim: String, value: String },
    Expression(Program),
}

pub(super) struct Mapping {
    claim_rules: Vec<Rule>,
    name: Source,
    groups: Option<Source>,
    uid: Option<Source>,
    extra: Vec<(String, Source)>,
    user_rules: Vec<Program>,
}

impl Mapping {
    /// Reads an element of `jwt`.
    pub(super) fn read(config: &Value) -> Result<Mapping, String> {
        let mappings = &config["claimMappings"];
        check_fields(mappings, &["username", "groups", "uid", "extra"])
            .map_err(|why| format!("claimMappings: {why}"))?;
        let source = |part: &str| {
            Source::read(&mappings[part], part != "uid").map_err(|why| format!("claimMappings.{part}: {why}"))
        };
        let mapping = Mapping {
            claim_rules: each(config, "claimValidationRules", Rule::read)?,
            name: source("username")?.ok_or("claimMappings.username: claim or expression is required")?,
            groups: source("groups")?,
            uid: source("uid")?,
            extra: each(config, "claimMappings.extra", read_extra)?,
            user_rules: each(config, "userValidationRules", |rule| {
                check_fields(rule, &["expression", "message"])?;
                compile(text(rule, "expression"), "user", "bool")
            })?,
        };
        // Some issuers let users choose an email address that is not theirs.
        let uses = |part: &Value, claim: &str| {
            part.to_string().split(|own: char| !own.is_alphanumeric() && own != '_').any(|word| word == claim)
        };
        if uses(&mappings["username"]["expression"], "email") && !uses(config, "email_verified") {
            return Err(
                "claimMappings.username.expression uses claims.email: check claims.email_verified, too"
                    .to_owned(),
            );
        }
        Ok(mapping)
    }

    pub(super) fn user(&self, claims: &Value) -> Option<User> {
        let is_unverified = matches!(&self.name, Source::Claim { name, .. } if name == "email")
            && claims.get("email_verified").is_some_and(|own| own != true);
        let holds = |rule: &Rule| match rule {
            Rule::Equals { claim, value } => claims[claim] == *value,
            Rule::Expression(program) => is_true(program, "claims", claims),
        };
        if is_unverified || !self.claim_rules.iter().all(holds) {
            return None;
        }
        let mut user = User {
            name: self.name.text(claims).filter(|name| !name.is_empty())?,
            uid: self.uid.as_ref().map_or(Some(String::new()), |uid| uid.text(claims))?,
            groups: self.groups.as_ref().map_or(Some(Vec::new()), |groups| groups.texts(claims))?,
            ..User::default()
        };
        if let Some(id) = claims["jti"].as_str().filter(|id| !id.is_empty()) {
            user.extra.insert(CREDENTIAL.to_owned(), vec![format!("JTI={id}")]);
        }
        for (key, source) in &self.extra {
            user.extra.extend(
                Some(source.texts(claims)?)
                    .filter(|values| !values.is_empty())
                    .map(|values| (key.clone(), values)),
            );
        }
        let shown =
            json!({"username": user.name, "uid": user.uid, "groups": user.groups, "extra": user.extra});
        self.user_rules.iter().all(|rule| is_true(rule, "user", &shown)).then_some(user)
    }
}

fn each<T>(config: &Value, path: &str, read: impl Fn(&Value) -> Result<T, String>) -> Result<Vec<T>, String> {
    // A value that is not a list is an error. It must not be mistaken for an empty list of rules.
    if kube_model::object::at(config, path).is_some_and(|own| !own.is_array() && !own.is_null()) {
        return Err(format!("{path} must be a list"));
    }
    list(config, path)
        .iter()
        .enumerate()
        .map(|(at, own)| read(own).map_err(|why| format!("{path}[{at}]: {why}")))
        .collect()
}

fn compile(expression: &str, variable: &str, result: &str) -> Result<Program, String> {
    Program::compile(expression, &[(variable, Form::Any)], result)
}

fn run<'v>(program: &'v Program, variable: &'v str, value: &'v Value) -> Option<Val<'v>> {
    program.run(&[(variable, Val::of(value, &ANY))], &mut COST_MAX.clone()).ok()
}

fn is_true(program: &Program, variable: &str, value: &Value) -> bool {
    matches!(run(program, variable, value), Some(Val::Bool(true)))
}

fn read_extra(extra: &Value) -> Result<(String, Source), String> {
    check_fields(extra, &["key", "valueExpression"])?;
    let key = text(extra, "key");
    let domain = key
        .split_once('/')
        .filter(|(_, path)| !path.is_empty() && key == key.to_lowercase())
        .map_or("", |(domain, _)| domain);
    // Admission trusts some `extra` keys in these domains, so a token must not set them.
    if domain.is_empty()
        || [".k8s.io", ".kubernetes.io"].iter().any(|own| format!(".{domain}").ends_with(own))
    {
        return Err(format!(
            "the key {key:?} must be lowercase, like example.com/name, and outside Kubernetes' domains"
        ));
    }
    Ok((key.to_owned(), Source::Expression(compile(text(extra, "valueExpression"), "claims", "")?)))
}

impl Rule {
    fn read(rule: &Value) -> Result<Rule, String> {
        check_fields(rule, &["claim", "requiredValue", "expression", "message"])?;
        match (text(rule, "claim"), text(rule, "expression")) {
            ("", "") => Err("claim or expression is required".to_owned()),
            (_, "") if !rule["requiredValue"].is_string() && !rule["requiredValue"].is_null() => {
                Err("requiredValue must be a quoted string".to_owned())
            }
            (claim, "") => {
                Ok(Rule::Equals { claim: claim.to_owned(), value: text(rule, "requiredValue").to_owned() })
            }
            ("", expression) if text(rule, "requiredValue").is_empty() => {
                compile(expression, "claims", "bool").map(Rule::Expression)
            }
            _ => Err("expression cannot be used with claim or requiredValue".to_owned()),
        }
    }
}

impl Source {
    fn read(source: &Value, has_prefix: bool) -> Result<Option<Source>, String> {
        if !source.is_null() {
            check_fields(source, &["claim", "expression", "prefix"][..2 + usize::from(has_prefix)])?;
        }
        match (text(source, "claim"), text(source, "expression"), source["prefix"].as_str()) {
            ("", "", _) => Ok(None),
            (_, "", None) if has_prefix => {
                Err("prefix is required with claim: write \"\" for none".to_owned())
            }
            (name, "", prefix) => Ok(Some(Source::Claim {
                name: name.to_owned(),
                prefix: prefix.unwrap_or_default().to_owned(),
            })),
            ("", expression, None) => {
                compile(expression, "claims", "").map(|program| Some(Source::Expression(program)))
            }
            _ => Err("expression cannot be used with claim or prefix".to_owned()),
        }
    }

    /// `None` if the value is missing or not a string.
    fn text(&self, claims: &Value) -> Option<String> {
        match self {
            Source::Claim { name, prefix } => Some(format!("{prefix}{}", claims[name].as_str()?)),
            Source::Expression(program) => run(program, "claims", claims)?.as_text().map(str::to_owned),
        }
    }

    /// `None` unless the value is null, a string or a list of strings.
    fn texts(&self, claims: &Value) -> Option<Vec<String>> {
        let (value, prefix) = match self {
            Source::Claim { name, prefix } => (Val::of(&claims[name], &ANY), prefix.as_str()),
            Source::Expression(program) => (run(program, "claims", claims)?, ""),
        };
        let items = match &value {
            Val::Null => Vec::new(),
            Val::List(items) => items.to_vec(),
            _ => vec![value.clone()],
        };
        let mut texts: Vec<String> =
            items.iter().map(|own| Some(format!("{prefix}{}", own.as_text()?))).collect::<Option<_>>()?;
        texts.retain(|text| !text.is_empty() || matches!(self, Source::Claim { .. }));
        Some(texts)
    }
}
