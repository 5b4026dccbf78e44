use super::*;

fn render(template: &str) -> Result<String, Error> {
    let labels = object([("a", text("<1>")), ("alertname", text("Down"))]);
    let alert = |status| {
        object([
            ("Status", text(status)),
            ("StartsAt", time(1_700_000_000_500)),
        ])
    };
    let data = object([
        ("Labels", labels),
        (
            "Alerts",
            Value::List(["firing", "resolved", "firing"].map(alert).into()),
        ),
    ]);
    let context = Context {
        escape: Some(|text| text.replace('<', "&lt;")),
        ..Context::default()
    };
    Template::parse(template)?.render(&data, &context)
}

#[test]
fn methods_and_functions() {
    for (template, expected) in [
        (
            "<b>{{ .Labels.a }}{{ .Labels.a | safeHtml }}",
            "<b>&lt;1><1>",
        ),
        (
            r#"[{{ .Labels.none }}{{ index .Labels "none" }}] {{ eq .Labels.none "" }}"#,
            "[] true",
        ),
        (
            "{{ len .Alerts.Firing }} {{ $.Alerts.Resolved | len }}",
            "2 1",
        ),
        (
            r#"{{ .Labels.SortedPairs.Names | join "," }}"#,
            "alertname,a",
        ),
        (
            r#"{{ (.Labels.Remove (stringSlice "a")).Values }}"#,
            "[Down]",
        ),
        (
            "{{ (index .Alerts 0).StartsAt }}",
            "2023-11-14 22:13:20.5 +0000 UTC",
        ),
        (
            r#"{{ (index .Alerts 0).StartsAt | tz "Asia/Seoul" | date "Jan 2 15:04 MST" }}"#,
            "Nov 15 07:13 KST",
        ),
        (
            r#"{{ ((index .Alerts 0).StartsAt.Add 3600e9).Format "2006-01-02T15:04:05Z07:00" }}"#,
            "2023-11-14T23:13:20Z",
        ),
        (
            r#"{{ humanize 1234567.0 }} {{ humanize 0.012 }} {{ humanize "0" }} {{ humanize1024 2048 }}"#,
            "1.235M 12m 0 2ki",
        ),
        (
            "{{ humanizeDuration 3725 }}, {{ humanizeDuration 0.25 }}",
            "1h 2m 5s, 250ms",
        ),
        (
            r#"{{ stripPort "[::1]:80" }} {{ stripDomain "a.b.c:80" }} {{ stripDomain "1.2.3.4" }}"#,
            "::1 a:80 1.2.3.4",
        ),
    ] {
        assert_eq!(render(template).as_deref(), Ok(expected), "{template}");
    }
    assert_eq!(
        render(r#"{{ query "up" }}"#),
        Err(Error::Query("up".into()))
    );
}

#[test]
fn every_template_ends() {
    for (template, said) in [
        ("{{ range 9999999 }}{{ end }}", "did not end"),
        (
            r#"{{ define "a" }}{{ template "a" }}{{ end }}{{ template "a" }}"#,
            "recursion",
        ),
        (
            r#"{{ $a := "x" }}{{ range 64 }}{{ $a = print $a $a }}{{ end }}"#,
            "print less",
        ),
        (
            "{{ $a := 1 }}{{ range 64 }}{{ $a = args $a $a }}{{ end }}{{ $a }}",
            "result of args",
        ),
        (
            r#"{{ $a := printf "%60000d" 1 }}{{ reReplaceAll "." $a $a }}"#,
            "print less",
        ),
        ("{{ range 500000 }}text{{ end }}", "print less"),
        (
            "{{ if false }}{{ humanise 1 }}{{ end }}",
            "function humanise is not defined",
        ),
        ("{{ $lables.a }}", "variable $lables is not defined"),
    ] {
        let error = render(template).unwrap_err().to_string();
        assert!(error.contains(said), "{template}: {error}");
    }
}
