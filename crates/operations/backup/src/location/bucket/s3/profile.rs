//! Reads a profile of `~/.aws/credentials` and `~/.aws/config`.

use std::{collections::BTreeMap, path::PathBuf};

use super::super::{
    address::Endpoint,
    variables::{Variables, one_line, read_optional},
};

/// The settings of a section. A setting that is indented below `s3 =` has a name such as `s3.endpoint_url`.
pub(super) type Section = BTreeMap<String, String>;

/// The settings of the chosen profile, and the variables that override them.
pub(super) struct Profile {
    pub(super) variables: Variables,
    pub(super) name: String,
    /// The profile's sections in the credentials file and in the config file, in that order.
    pub(super) sections: [Section; 2],
    /// The section of the config file that the profile's `services` setting refers to.
    services: Section,
}

impl Profile {
    /// # Errors
    /// If a file cannot be read, or a named section does not exist. Ignoring this would send requests to AWS, even if
    /// another server was intended.
    pub(super) fn read(variables: &Variables) -> Result<Profile, String> {
        let name = variables.first(&["AWS_PROFILE", "AWS_DEFAULT_PROFILE"])?.unwrap_or("default");
        let read = |variable: &str, usual: &str| {
            let path = variables.first(&[variable])?.map(PathBuf::from).or_else(|| variables.in_home(usual));
            path.map_or(Ok(None), |path| read_optional(&path)).map(Option::unwrap_or_default)
        };
        let credentials = read("AWS_SHARED_CREDENTIALS_FILE", ".aws/credentials")?;
        let config = read("AWS_CONFIG_FILE", ".aws/config")?;
        let default = section(&config, name).filter(|_| name == "default");
        let named = section(&config, &format!("profile {name}"));
        let in_config = [default, named].into_iter().flatten().reduce(|mut all, more| {
            all.extend(more);
            all
        });
        let sections = [section(&credentials, name), in_config];
        if name != "default" && sections.iter().all(Option::is_none) {
            return Err(format!(
                "AWS_PROFILE names the profile {name:?}, which is not in ~/.aws/credentials or ~/.aws/config"
            ));
        }
        let mut profile = Profile {
            variables: variables.clone(),
            name: name.to_owned(),
            sections: sections.map(Option::unwrap_or_default),
            services: Section::new(),
        };
        if let Some(services) = profile.setting(&[], "services")? {
            profile.services = section(&config, &format!("services {services}")).ok_or_else(|| {
                format!("the profile {name:?} needs a section [services {services}] in ~/.aws/config")
            })?;
        }
        Ok(profile)
    }

    /// The first of the variables that is set, or else the setting `name` from the profile's files.
    pub(super) fn setting(&self, variables: &[&str], name: &str) -> Result<Option<&str>, String> {
        if let Some(value) = self.variables.first(variables)? {
            return Ok(Some(value));
        }
        self.sections
            .iter()
            .find_map(|section| section.get(name))
            .map(|value| one_line(name, value))
            .transpose()
    }

    /// The server of a service, such as `s3`.
    pub(super) fn endpoint(&self, service: &str, region: &str) -> Result<Endpoint, String> {
        let variable = format!("AWS_ENDPOINT_URL_{}", service.to_ascii_uppercase());
        let named = (self.variables.first(&[&variable, "AWS_ENDPOINT_URL"])?)
            .or_else(|| self.services.get(&format!("{service}.endpoint_url")).map(String::as_str))
            .or(self.setting(&[], "endpoint_url")?);
        let country = if region.starts_with("cn-") { ".cn" } else { "" };
        Endpoint::parse(named.unwrap_or(&format!("https://{service}.{region}.amazonaws.com{country}")))
    }
}

/// The settings in the section `[name]`; `None` if there is no such section.
fn section(text: &str, name: &str) -> Option<Section> {
    let mut found = None;
    let mut inside = false;
    // The last setting that is not nested, and its column.
    let mut outer: Option<(String, usize)> = None;
    for line in text.lines() {
        let trimmed = line.trim();
        if let Some(title) = trimmed.strip_prefix('[') {
            let title = title.split(']').next().unwrap_or_default().replace('"', " ");
            inside = title.split_whitespace().eq(name.split_whitespace());
            outer = None;
        }
        if !inside || trimmed.starts_with(['#', ';']) {
            continue;
        }
        let found = found.get_or_insert_with(Section::new);
        let Some((setting, value)) = trimmed.split_once('=') else { continue };
        let setting = setting.trim().to_ascii_lowercase();
        let at = line.len() - line.trim_start().len();
        let setting = match &outer {
            Some((parent, column)) if at > *column => format!("{parent}.{setting}"),
            _ => outer.insert((setting, at)).0.clone(),
        };
        if !value.trim().is_empty() {
            found.insert(setting, value.trim().to_owned());
        }
    }
    found
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Reads a profile from a home directory with these two files.
    pub(in super::super) fn profile(
        credentials: &str,
        config: &str,
        variables: &[(&str, &str)],
    ) -> Result<Profile, String> {
        let home = tempfile::tempdir().unwrap();
        std::fs::create_dir(home.path().join(".aws")).unwrap();
        std::fs::write(home.path().join(".aws/credentials"), credentials).unwrap();
        std::fs::write(home.path().join(".aws/config"), config).unwrap();
        Profile::read(&Variables::of(&[variables, &[("HOME", home.path().to_str().unwrap())]].concat()))
    }

    #[test]
    fn the_endpoint_is_found_wherever_aws_looks_for_it() {
        let a = "[default]\nendpoint_url = http://a\n";
        let services = "services = mine\n[services mine]\nsts =\n  endpoint_url = http://c\ns3 =\n\tendpoint_url = http://b\n";
        for (credentials, config, variables, host) in [
            ("", a.to_owned(), &[][..], "a"),
            ("\u{feff}[default]\r\n  endpoint_url=http://b \r\n", a.to_owned(), &[], "b"),
            ("", format!("{a}{services}"), &[], "b"),
            ("", format!("[profile default]\nendpoint_url = http://b\n{a}"), &[], "b"),
            ("", format!("{a}s3 =\n  endpoint_url = http://b\n"), &[], "a"),
            ("", format!("{a}[profile  \"x y\"]\nendpoint_url = http://b\n"), &[("AWS_PROFILE", "x y")], "b"),
            ("", format!("{a}{services}"), &[("AWS_ENDPOINT_URL", "http://d")], "d"),
            ("[x]\n", a.to_owned(), &[("AWS_PROFILE", "x")], "s3.r.amazonaws.com"),
        ] {
            let profile = profile(credentials, &config, variables).unwrap();
            assert_eq!(profile.endpoint("s3", "r").unwrap().authority, host, "{credentials}{config}");
        }
    }

    #[test]
    fn settings_come_from_both_files() {
        let config = "[default]\nregion = b\ns3 =\n  addressing_style = virtual\nca_bundle = /ca\n";
        let profile = profile("[default]\nregion = a\n", config, &[]).unwrap();
        for (name, value) in [("region", "a"), ("s3.addressing_style", "virtual"), ("ca_bundle", "/ca")] {
            assert_eq!(profile.setting(&[], name).unwrap(), Some(value));
        }
    }

    #[test]
    fn named_sections_must_exist() {
        assert!(profile("[one]\n", "[two]\n", &[("AWS_PROFILE", "two")]).err().unwrap().contains("\"two\""));
        assert!(profile("", "[default]\nservices = x\n", &[]).err().unwrap().contains("[services x]"));
        assert!(profile("", "", &[("AWS_PROFILE", "default")]).is_ok());
    }
}
