//! Reads one frame of a stack. Frames of libraries and of generated code are left out.

use std::fmt;

/// The packages and namespaces of runtimes and common libraries, for the JVM and .NET.
const LIBRARIES: &str = "java. javax. jakarta. jdk. sun. com.sun. kotlin. kotlinx. scala. groovy. \
    akka. reactor. feign. okhttp3. okio. retrofit2. graphql. oracle. redis. net.bytebuddy. \
    ch.qos. org.springframework. org.apache. org.hibernate. org.eclipse. org.glassfish. \
    org.jboss. org.postgresql. org.mariadb. org.h2. org.sqlite. org.jooq. org.mybatis. \
    org.slf4j. org.aspectj. org.codehaus. org.redisson. org.quartz. org.json. org.yaml. \
    org.elasticsearch. com.fasterxml. tools.jackson. com.google. com.mysql. com.zaxxer. \
    com.mongodb. com.microsoft. com.amazonaws. com.rabbitmq. com.querydsl. com.netflix. \
    software.amazon. io.netty. io.grpc. io.lettuce. io.micrometer. io.opentelemetry. \
    io.reactivex. io.undertow. io.vertx. io.quarkus. io.micronaut. io.ktor. io.r2dbc. \
    io.github.resilience4j. System. Microsoft. Npgsql. Newtonsoft. Dapper. MySqlConnector. \
    StackExchange. Grpc. Polly. Serilog. OpenTelemetry. MediatR. lambda_method";

/// Parts of the names of proxies and other generated classes.
const GENERATED: [&str; 5] = [
    "$$",
    "$Proxy",
    "$HibernateProxy",
    "_ClientProxy",
    "<generated>",
];

/// Parts of the paths at which Node, Python and Go keep libraries.
const LIBRARY_PATHS: [&str; 6] = [
    "node_modules",
    "site-packages",
    "dist-packages",
    "/lib/python",
    "/pkg/mod/",
    "/vendor/",
];

/// The top directories of Go's standard library.
const GO_STANDARD: &str = "bufio bytes context crypto database encoding errors fmt internal io \
    log maps math net os panic reflect regexp runtime slices sort strconv strings sync syscall \
    testing text time";

/// A longer name is cut. It can only come from a broken stack.
const MAX_NAME_BYTES: usize = 300;

/// A frame of the application.
#[derive(Clone, Debug, PartialEq)]
pub struct Frame {
    /// The function's name, without the parts that a compiler numbers. It may be empty.
    pub function: String,
    /// The file's name without its directory, which differs between releases.
    file: String,
    line: Option<u32>,
    /// Whether the function's name includes its package, so that the file adds nothing.
    is_qualified: bool,
}

impl Frame {
    /// `place` is a path, followed by a line and perhaps a column.
    fn new(function: &str, place: &str, is_qualified: bool) -> Self {
        let name = place.rsplit(['/', '\\']).next().unwrap_or(place);
        let mut parts = name.split(':');
        let cut = |text: &str| text[..text.floor_char_boundary(MAX_NAME_BYTES)].to_owned();
        Frame {
            function: cut(function),
            file: cut(parts.next().unwrap_or_default()),
            line: parts
                .next()
                .and_then(|line| line.trim_start_matches("line ").parse().ok()),
            is_qualified,
        }
    }

    pub(super) fn is_anonymous(&self) -> bool {
        self.function.is_empty()
    }

    pub(super) fn is_in_same_function(&self, other: &Frame) -> bool {
        self.function == other.function && self.file == other.file
    }

    /// Returns the part of the frame that stays the same from release to release.
    pub(super) fn key(&self) -> String {
        if self.is_qualified {
            return self.function.clone();
        }
        // Bundlers put a hash into the names of files.
        let parts = self.file.split(['.', '-']);
        let stable = parts.filter(|part| !part.contains(|c: char| c.is_ascii_digit()));
        format!("{} {}", Vec::from_iter(stable).join("."), self.function)
    }
}

impl fmt::Display for Frame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let place = match self.line {
            Some(line) => format!("{}:{line}", self.file),
            None => self.file.clone(),
        };
        match (&*self.function, &*place) {
            ("", only) | (only, "") => f.write_str(only),
            (function, place) => write!(f, "{function} ({place})"),
        }
    }
}

/// Reads the text after `at`. Only Node has a space before the bracket, or no bracket.
pub(super) fn after_at(text: &str) -> Option<Frame> {
    match text.split_once('(') {
        Some((function, rest)) if !function.ends_with(' ') => jvm_or_dotnet(function, rest),
        Some((function, rest)) => node(function.trim(), rest.split(')').next()?),
        None => node("", text.trim_start_matches("async ")),
    }
}

fn jvm_or_dotnet(function: &str, rest: &str) -> Option<Frame> {
    if GENERATED.iter().any(|part| function.contains(part)) {
        return None;
    }
    // A class loader and a module may come first: `app//shop.A.b`.
    let function = function.rsplit('/').next()?;
    if LIBRARIES.split(' ').any(|name| function.starts_with(name)) {
        return None;
    }

    let (inside, after) = rest.split_once(')')?;
    let place = match after.strip_prefix(" in ") {
        Some(path) => path,
        // Without symbols, .NET shows only the parameters.
        None if inside.contains(':') => inside,
        None => "",
    };

    // `A$1.lambda$pay$0` becomes `A.pay`, and `A.<Pay>d__3.MoveNext` becomes `A.Pay`.
    let is_numbered = |part: &str| part.contains("__") || part.chars().all(|c| c.is_ascii_digit());
    let is_made_up = |part: &str| matches!(part, "lambda" | "MoveNext" | "c") || is_numbered(part);
    let parts = function.split(['.', '$', '<', '>', '+', '`', '|']);
    let name = Vec::from_iter(parts.filter(|part| !is_made_up(part))).join(".");
    Some(Frame::new(&name, place, true))
}

fn node(function: &str, place: &str) -> Option<Frame> {
    let is_file = place.contains(['/', '\\']) && !place.starts_with("node:");
    if !is_file || is_library(place) {
        return None;
    }
    // The receiver and the alias depend on the caller: `async Object.pay [as handle]`.
    let name = function.split(" [as ").next()?.trim_start_matches("async ");
    let name = name
        .trim_start_matches("Object.")
        .replace("<anonymous>", "");
    Some(Frame::new(&name, place, false))
}

/// Reads `File "/srv/a.py", line 7, in pay`.
pub(super) fn python(line: &str) -> Option<Frame> {
    let (path, rest) = line
        .trim()
        .strip_prefix("File \"")?
        .split_once("\", line ")?;
    let (number, function) = rest.split_once(", in ")?;
    if path.starts_with('<') || is_library(path) {
        return None;
    }
    let function = if function.starts_with('<') {
        ""
    } else {
        function
    };
    Some(Frame::new(function, &format!("{path}:{number}"), false))
}

/// Reads `main.(*cart).add(0x1)`, and the line `/srv/main.go:7 +0x1d` below it.
pub(super) fn go(function: &str, place: &str) -> Option<Frame> {
    let (function, _) = function.rsplit_once('(')?;
    let top = function.split(['/', '.']).next()?;
    let is_standard = GO_STANDARD.split(' ').any(|name| name == top);
    // With -trimpath, the path of a dependency has its version after `@`.
    if is_standard || is_library(place) || place.contains("@v") {
        return None;
    }

    // Closures are numbered: `main.pay.func1.2`.
    let is_closure = |part: &str| part.trim_start_matches("func").parse::<u32>().is_ok();
    let function = function.replace("[...]", "");
    let parts = function.split('.').filter(|part| !is_closure(part));
    let place = place.trim().split(' ').next()?;
    Some(Frame::new(&Vec::from_iter(parts).join("."), place, true))
}

fn is_library(path: &str) -> bool {
    LIBRARY_PATHS.iter().any(|part| path.contains(part))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_applications_frames_are_kept() {
        for (text, shown) in [
            (
                "app//shop.A.b(A.java:7) ~[classes/:na]",
                "shop.A.b (A.java:7)",
            ),
            ("java.base/java.util.List.of(List.java:1)", ""),
            ("shop.A$$SpringCGLIB$$0.b(<generated>)", ""),
            (
                "Shop.A.<>c__DisplayClass2_0.<Pay>b__0(Int32 n)",
                "Shop.A.Pay",
            ),
            ("async Object.pay [as run] (/srv/a.js:7:2)", "pay (a.js:7)"),
            ("file:///srv/a.mjs:7:2", "a.mjs:7"),
            ("next (/srv/node_modules/router/index.js:1:1)", ""),
            ("process.tick (node:internal/process/task_queues:1:1)", ""),
            ("Array.map (<anonymous>)", ""),
        ] {
            let frame = after_at(text).map(|frame| frame.to_string());
            assert_eq!(frame.unwrap_or_default(), shown, "{text}");
        }
    }
}
