//! `cargo xtask dist`: the server as a Debian package, and as an archive for other Linux systems.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use crate::cargo::{self, Profile};
use crate::progress::{output, quietly, say};
use crate::tools::Tool;
use crate::{licences, paths};

/// Arguments of `cargo xtask dist`.
#[derive(clap::Args)]
pub struct Args {
    /// The directory to write the packages to
    #[arg(long, default_value = "dist")]
    out: PathBuf,
    /// Packs this server binary instead of building one
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// The packages' version, for example 0.2.0+20260131 for a nightly build [default: the
    /// server's]
    #[arg(long)]
    version: Option<String>,
}

/// The file with the licences of the libraries.
const LICENCES: &str = "LICENSES-OF-LIBRARIES";

/// Builds the server, packs it, and prints where the packages are.
pub fn run(args: &Args) -> Result<()> {
    Tool::Debhelper.install()?;
    let binary = match &args.binary {
        Some(binary) => std::path::absolute(binary)?,
        None => cargo::build_server(Profile::Release, &[])?,
    };
    let version = match &args.version {
        Some(version) => version.clone(),
        None => version(&binary)?,
    };
    let release = Release {
        binary,
        version,
        time: time()?,
    };
    for package in release.pack(&std::path::absolute(&args.out)?)? {
        let bytes = fs::metadata(&package)?.len();
        say(&format!(
            "{} ({:.1} MB)",
            package.display(),
            bytes as f64 / 1e6
        ));
    }
    Ok(())
}

/// The server build that goes into the packages.
struct Release {
    /// The server, with or without symbols.
    binary: PathBuf,
    /// The version, in the form that the server prints.
    version: String,
    /// The time that all packed files get, in seconds since 1970, so that the same input gives the
    /// same packages.
    time: String,
}

impl Release {
    /// Writes both packages into a folder, and returns their paths.
    fn pack(&self, out: &Path) -> Result<[PathBuf; 2]> {
        let work = out.join(".xtask-dist");
        if work.exists() {
            fs::remove_dir_all(&work)?;
        }
        let source = work.join("source");
        self.lay_out(&source)?;
        let mut rules = Command::new("debian/rules");
        rules
            .arg("binary")
            .current_dir(&source)
            .env("SOURCE_DATE_EPOCH", &self.time);
        quietly("building the Debian package", &mut rules)?;
        let archive = self.archive(&work, &source)?;
        // debhelper writes the package beside the folder that it works in.
        let debian = only_file(&work, ".deb")?;
        let packages =
            [debian, archive].map(|made| (out.join(made.file_name().unwrap_or_default()), made));
        for (package, made) in &packages {
            fs::rename(made, package)?;
        }
        fs::remove_dir_all(&work)?;
        Ok(packages.map(|(package, _)| package))
    }

    /// Arranges the server and the files of `deploy/debian` in the layout that debhelper expects.
    fn lay_out(&self, source: &Path) -> Result<()> {
        fs::create_dir_all(source.join("debian"))?;
        let mut install = Command::new("install");
        install
            .args(["--strip", "--mode=0755"])
            .arg(&self.binary)
            .arg(source.join("bonghwa"));
        quietly("stripping the server", &mut install)?;
        let values = [
            ("@VERSION@", debian_version(&self.version)),
            ("@DATE@", self.date()?),
        ];
        for file in fs::read_dir(paths::root().join("deploy/debian"))? {
            let file = file?;
            let to = source.join("debian").join(file.file_name());
            fs::copy(file.path(), &to)?;
            fill(&to, &values)?;
        }
        fs::copy(paths::root().join("README.md"), source.join("README.md"))?;
        copy_docs(source)?;
        fs::write(source.join(LICENCES), licences::texts()?)?;
        Ok(())
    }

    /// Packs the files of the Debian package as an archive, for systems without dpkg.
    fn archive(&self, work: &Path, source: &Path) -> Result<PathBuf> {
        let name = format!("bonghwa-{}-{}-linux", self.version, std::env::consts::ARCH);
        let dir = work.join(&name);
        fs::create_dir(&dir)?;
        for (from, to) in [
            (source.join("debian/bonghwa/usr/bin/bonghwa"), "bonghwa"),
            (source.join("debian/bonghwa.yaml"), "bonghwa.yaml"),
            (source.join("debian/bonghwa.service"), "bonghwa.service"),
            (paths::root().join("deploy/archive/README.md"), "README.md"),
            (paths::root().join("README.md"), "MANUAL.md"),
            (paths::root().join("LICENSE"), "LICENSE"),
            (source.join(LICENCES), LICENCES),
        ] {
            fs::copy(&from, dir.join(to)).with_context(|| from.display().to_string())?;
        }
        copy_docs(&dir)?;
        let found = fs::read_to_string(source.join("debian/bonghwa.substvars"))?;
        let libraries = found
            .lines()
            .find_map(|line| line.strip_prefix("shlibs:Depends="));
        let libraries = libraries.context("dh_shlibdeps found no library that the server needs")?;
        fill(
            &dir.join("README.md"),
            &[
                ("@VERSION@", self.version.clone()),
                ("@LIBRARIES@", libraries.into()),
            ],
        )?;
        let archive = work.join(format!("{name}.tar.gz"));
        let mut tar = Command::new("tar");
        tar.args([
            "--create",
            "--use-compress-program=gzip -n",
            "--sort=name",
            "--owner=root:0",
            "--group=root:0",
        ]);
        tar.args([
            "--mode=u=rwX,go=rX",
            &format!("--mtime=@{}", self.time),
            "--file",
        ])
        .arg(&archive);
        quietly(
            "building the archive",
            tar.arg("--directory").arg(work).arg(&name),
        )?;
        Ok(archive)
    }

    /// Returns the time as a Debian changelog writes it.
    fn date(&self) -> Result<String> {
        output(Command::new("date").args([
            "--utc",
            "--rfc-email",
            &format!("--date=@{}", self.time),
        ]))
    }
}

/// Returns `SOURCE_DATE_EPOCH`, as other tools for reproducible packages read it, or the commit's
/// time.
fn time() -> Result<String> {
    match std::env::var("SOURCE_DATE_EPOCH") {
        Ok(time) => Ok(time),
        Err(_) => output(
            Command::new("git")
                .args(["log", "-1", "--format=%ct"])
                .current_dir(paths::root()),
        )
        .context(
            "the packed files need a time: set SOURCE_DATE_EPOCH, or run this in a git checkout",
        ),
    }
}

/// Returns the version that a server prints, without the commit that follows it.
fn version(binary: &Path) -> Result<String> {
    let line = output(Command::new(binary).arg("--version"))?;
    let version = line
        .strip_prefix("bonghwa ")
        .and_then(|rest| rest.split(' ').next())
        .with_context(|| format!("{} is no bonghwa", binary.display()))?;
    Ok(version.to_owned())
}

/// To dpkg, `1.0-rc.1` is newer than `1.0`, and `1.0~rc.1` is older.
fn debian_version(version: &str) -> String {
    version.replacen('-', "~", 1)
}

/// Replaces the placeholders in a file.
fn fill(file: &Path, values: &[(&str, String)]) -> Result<()> {
    let mut text = fs::read_to_string(file)?;
    for (name, value) in values {
        text = text.replace(name, value);
    }
    Ok(fs::write(file, text)?)
}

fn only_file(dir: &Path, ending: &str) -> Result<PathBuf> {
    let mut files = fs::read_dir(dir)?.flatten().map(|file| file.path());
    let found = files.find(|path| path.to_string_lossy().ends_with(ending));
    found.with_context(|| format!("no {ending} in {}", dir.display()))
}

fn copy_docs(into: &Path) -> Result<()> {
    quietly(
        "copying the manual",
        Command::new("cp")
            .arg("-R")
            .arg(paths::root().join("docs"))
            .arg(into),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the last column of each line that a command prints.
    fn names(command: &mut Command) -> Vec<String> {
        let text = output(command).unwrap();
        text.lines()
            .filter_map(|line| Some(line.split_whitespace().last()?.to_owned()))
            .collect()
    }

    #[test]
    fn packages_have_the_server_its_service_and_its_licences() {
        Tool::Debhelper.install().unwrap();
        let out = std::env::temp_dir().join(format!("xtask-dist-{}", std::process::id()));
        let release = Release {
            binary: "/bin/true".into(),
            version: "1.2.0-rc.1".into(),
            time: "1700000000".into(),
        };
        let [debian, archive] = release.pack(&out).unwrap();

        let files = names(Command::new("dpkg-deb").arg("--contents").arg(&debian));
        for file in [
            "./usr/bin/bonghwa",
            "./etc/bonghwa/bonghwa.yaml",
            "./usr/share/doc/bonghwa/copyright",
            "./usr/share/doc/bonghwa/LICENSES-OF-LIBRARIES.gz",
        ] {
            assert!(
                files.iter().any(|f| f == file),
                "{file} is not among {files:?}"
            );
        }
        assert!(
            files
                .iter()
                .any(|f| f.ends_with("lib/systemd/system/bonghwa.service")),
            "{files:?}"
        );
        let field = |name| {
            output(
                Command::new("dpkg-deb")
                    .arg("--field")
                    .arg(&debian)
                    .arg(name),
            )
            .unwrap()
        };
        assert_eq!(field("Version"), "1.2.0~rc.1");
        assert!(
            field("Depends").contains("libc6 (>= 2."),
            "{}",
            field("Depends")
        );

        let name = format!("bonghwa-1.2.0-rc.1-{}-linux", std::env::consts::ARCH);
        assert_eq!(archive, out.join(format!("{name}.tar.gz")));
        let mut files = names(
            Command::new("tar")
                .arg("--list")
                .arg("--file")
                .arg(&archive),
        );
        assert!(files.contains(&format!("{name}/docs/sql.md")));
        files.retain(|file| !file.contains("/docs/"));
        let expected = [
            "",
            "LICENSE",
            "LICENSES-OF-LIBRARIES",
            "MANUAL.md",
            "README.md",
            "bonghwa",
            "bonghwa.service",
            "bonghwa.yaml",
        ];
        assert_eq!(files, expected.map(|file| format!("{name}/{file}")));
        fs::remove_dir_all(&out).unwrap();
    }
}
