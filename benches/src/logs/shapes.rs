//! The queries, each in the languages of the three servers.

/// Selects every stream in LogQL.
pub const ALL: &str = r#"{service_name=~".+"}"#;

#[derive(PartialEq)]
pub enum Returns {
    /// At most 100 lines with all their fields.
    Lines,
    /// Counts over the whole time range.
    Counts,
    /// A count for each minute.
    Minutes,
}

pub struct Shape {
    pub name: &'static str,
    pub returns: Returns,
    /// `$all` is [`ALL`], and `$range` is the length of the time range.
    pub logql: &'static str,
    /// It has no time filter, which would match all rows and only slow ClickHouse down. The first column is compared.
    pub sql: &'static str,
    /// Counts are named `n`.
    pub logsql: &'static str,
}

/// Checks that a server has stored every line.
pub const ALL_LINES: Shape = Shape {
    name: "count of all lines",
    returns: Returns::Counts,
    logql: "sum(count_over_time($all [$range]))",
    sql: "SELECT count() FROM logs",
    logsql: "* | stats count() n",
};

/// Each finds three lines, so no server can stop early. The peers do not have to sort them.
pub const NEEDLES: &[Shape] = &[
    Shape {
        name: "whole word",
        returns: Returns::Lines,
        logql: r#"$all |= "5be1933daa1bc7f2""#,
        sql: "SELECT body, * FROM logs WHERE hasToken(body, '5be1933daa1bc7f2') LIMIT 100",
        logsql: r#""5be1933daa1bc7f2" | limit 100"#,
    },
    Shape {
        name: "8 letters inside a word",
        returns: Returns::Lines,
        logql: r#"$all |= "933daa1b""#,
        sql: "SELECT body, * FROM logs WHERE body LIKE '%933daa1b%' LIMIT 100",
        logsql: "*933daa1b* | limit 100",
    },
    Shape {
        name: "8 letters, ignoring case",
        returns: Returns::Lines,
        logql: r#"$all |~ "(?i)933DAA1B""#,
        sql: "SELECT body, * FROM logs WHERE body ILIKE '%933DAA1B%' LIMIT 100",
        logsql: r#"~"(?i)933DAA1B" | limit 100"#,
    },
    Shape {
        name: "an attribute's value",
        returns: Returns::Lines,
        logql: r#"$all | payment_id="7c04e6d158af29b3""#,
        sql: "SELECT body, * FROM logs WHERE payment = '7c04e6d158af29b3' LIMIT 100",
        logsql: r#"payment.id:="7c04e6d158af29b3" | limit 100"#,
    },
    Shape {
        name: "regex with a rare literal",
        returns: Returns::Lines,
        logql: r#"$all |~ "933daa1b[a-f][0-9]+""#,
        sql: "SELECT body, * FROM logs WHERE match(body, '933daa1b[a-f][0-9]+') LIMIT 100",
        logsql: r#"~"933daa1b[a-f][0-9]+" | limit 100"#,
    },
];

pub const SCANS: &[Shape] = &[
    Shape {
        name: "regex without a literal",
        returns: Returns::Counts,
        logql: r#"sum(count_over_time($all |~ "[a-f]{10}" [$range]))"#,
        sql: "SELECT count() FROM logs WHERE match(body, '[a-f]{10}')",
        logsql: r#"~"[a-f]{10}" | stats count() n"#,
    },
    Shape {
        name: "label-only scan",
        returns: Returns::Counts,
        logql: r#"sum(count_over_time({service_name="cart"} [$range]))"#,
        sql: "SELECT count() FROM logs WHERE service = 'cart'",
        logsql: r#"{service.name="cart"} | stats count() n"#,
    },
    Shape {
        name: "filter on a JSON field",
        returns: Returns::Counts,
        logql: r#"sum(count_over_time($all | json | status="503" [$range]))"#,
        sql: "SELECT count() FROM logs WHERE JSONExtractInt(body, 'status') = 503",
        logsql: "* | unpack_json fields (status) | filter status:=503 | stats count() n",
    },
    Shape {
        name: "count by level",
        returns: Returns::Counts,
        logql: "sum by (detected_level) (count_over_time($all [$range]))",
        sql: "SELECT count() FROM logs GROUP BY severity",
        logsql: "* | stats by (severity_text) count() n",
    },
    Shape {
        name: "errors by service",
        returns: Returns::Counts,
        logql: r#"sum by (service_name) (count_over_time($all | detected_level="error" [$range]))"#,
        sql: "SELECT count() FROM logs WHERE severity = 'ERROR' GROUP BY service",
        logsql: "severity_text:=ERROR | stats by (service.name) count() n",
    },
    Shape {
        name: "count by minute",
        returns: Returns::Minutes,
        logql: "sum(count_over_time($all [1m]))",
        sql: "SELECT count() FROM logs GROUP BY toStartOfMinute(time)",
        logsql: "* | stats by (_time:1m) count() n",
    },
    Shape {
        name: "newest 100 errors",
        returns: Returns::Lines,
        logql: r#"$all | detected_level="error""#,
        sql: "SELECT body, * FROM logs WHERE severity = 'ERROR' ORDER BY time DESC LIMIT 100",
        logsql: "severity_text:=ERROR | sort by (_time) desc limit 100",
    },
    Shape {
        name: "top 10 of 2,048 clients",
        returns: Returns::Counts,
        logql: "topk(10, sum by (client_address) (count_over_time($all [$range])))",
        sql: "SELECT count() FROM logs GROUP BY client ORDER BY count() DESC LIMIT 10",
        logsql: "* | top 10 by (client.address) hits as n",
    },
];
