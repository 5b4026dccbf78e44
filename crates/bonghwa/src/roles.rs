//! Which roles a process runs.

/// A part of a node that several roles share.
#[derive(Clone, Copy, PartialEq)]
pub enum Need {
    /// The replicated log on this node's disk.
    Log,
    /// A distributor's receiver, without its ports.
    WritePath,
    /// A querier's engine, without its routes.
    ReadPath,
}

/// The roles by the names that `--target` takes, and what each needs in its own process.
const ROLES: [(&str, &[Need]); 7] = [
    ("distributor", &[Need::WritePath]),
    ("ingester", &[Need::Log]),
    ("meta", &[Need::Log]),
    ("querier", &[Need::ReadPath]),
    ("compactor", &[]),
    ("scraper", &[Need::WritePath]),
    ("ruler", &[Need::ReadPath, Need::WritePath]),
];

/// The set of roles that a process runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Roles(Vec<&'static str>);

impl Roles {
    /// Reads a `--target`: `all`, or roles separated by commas.
    pub fn parse(target: &str) -> Result<Roles, String> {
        let (all, mut roles) = (ROLES.map(|(name, _)| name), Vec::new());
        for name in target
            .split(',')
            .map(str::trim)
            .filter(|name| !name.is_empty())
        {
            match all.iter().find(|role| **role == name) {
                Some(role) if !roles.contains(role) => roles.push(*role),
                Some(_) => {}
                None if name == "all" => return Ok(Roles(all.to_vec())),
                None => {
                    return Err(format!(
                        "{name:?} is no role: name `all`, or some of {}",
                        all.join(", ")
                    ));
                }
            }
        }
        if roles.is_empty() {
            return Err(format!(
                "{target:?} names no role: name `all`, or some of {}",
                all.join(", ")
            ));
        }
        Ok(Roles(roles))
    }

    /// Removes the named role.
    pub fn without(mut self, role: &str) -> Roles {
        self.0.retain(|name| *name != role);
        self
    }

    /// Returns whether the set contains the role.
    pub fn has(&self, role: &str) -> bool {
        self.0.contains(&role)
    }

    /// Returns whether any of the roles needs this part.
    pub fn need(&self, need: Need) -> bool {
        ROLES
            .iter()
            .any(|(role, needs)| self.has(role) && needs.contains(&need))
    }

    /// Returns the names of the roles.
    pub fn names(&self) -> Vec<String> {
        self.0.iter().map(ToString::to_string).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets() {
        assert_eq!(
            Roles::parse("all").unwrap().names(),
            ROLES.map(|(name, _)| name)
        );
        assert_eq!(
            Roles::parse("querier, distributor,querier")
                .unwrap()
                .names(),
            ["querier", "distributor"]
        );
        assert!(!Roles::parse("distributor").unwrap().need(Need::Log));
        for (target, said) in [
            ("", "names no role"),
            ("ingestor", "\"ingestor\" is no role"),
        ] {
            assert!(Roles::parse(target).unwrap_err().contains(said), "{target}");
        }
    }
}
