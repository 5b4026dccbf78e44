use super::*;

fn render(template: &str) -> Result<String, Error> {
    let labels = [
        ("a", "old"),
        ("a", "/x Y/"),
        ("n", "7"),
        ("json", r#"{"list":[{"k":1},{"k":"b"}],"nil":null}"#),
    ];
    LineTemplate::parse(template)?.render(
        "the line",
        1_700_000_000_012_345_678,
        1_700_000_000_012_347_178,
        &labels,
    )
}

/// Checks lines of the form `pipeline => [result]`.
fn check(cases: &str) {
    for case in cases.lines() {
        let (pipeline, expected) = case.split_once(" => ").unwrap();
        assert_eq!(
            render(&format!("[{{{{ {pipeline} }}}}]")).as_deref(),
            Ok(expected),
            "{pipeline}"
        );
    }
}

#[test]
fn strings() {
    check(
        r#".a | trimAll "/" | replace " " "_" | upper => [X_Y]
        .a | trimPrefix "/" | trimSuffix "/" | lower | title => [X Y]
        print (trim " a ") (TrimSpace " b ") (ToLower "C") (ToUpper "d") (repeat 2 "e") => [abcDee]
        print (Trim "-a+" "+-") (TrimLeft "-b-" "-") (TrimRight "-c-" "-") => [ab--c]
        print (TrimPrefix "aab" "a") (TrimSuffix "cdd" "d") (Replace "eee" "e" "f" 2) => [abcdffe]
        print (trunc 2 __line__) (trunc -2 __line__) (trunc -9 "!") (trunc 9 "?") => [thne!?]
        print (substr 1 3 "abcd") (substr -1 1 "ef") (substr 1 -1 "gh") (substr 1 9 "ij") => [bcehj]
        print (alignLeft 3 "봉화") (alignRight 2 "a") (alignLeft 1 "봉화") (alignRight 1 "봉화") => [봉화  a봉화]
        print (indent 1 "a\nb") (nindent 2 "c") | printf "%q" => [" a\n b\n  c"]
        print (contains "x" .a) (hasPrefix "x" .a) (hasSuffix "Y/" .a) (eq .none "") => [true false true true]
        print (.none | default "-") (.n | default "-") .Values (index . "none") => [-7]
        print (b64enc "a") (b64dec "YQ==") (b64dec "YQ") => [YQ==aa]
        print (urlencode .a) (urldecode "%C3%a9+") => [%2Fx+Y%2Fé ]
        count `\w|{` "é{ab" => [3]
        print (regexReplaceAll "(x) " .a "${1}1") (regexReplaceAllLiteral "(x) " .a "$1") => [/x1Y//$1Y/]
        range (fromJson .json).list }}{{ .k }}{{ end => [1b]
        range (fromJson .json).none.deeper }}a{{ end }}{{ fromJson "{" }}{{ (fromJson .json).nil => []"#,
    );
}

#[test]
fn numbers() {
    check(
        r#"print (add .n 1 2) (sub .n 9) (mul .n 2 3) (div .n 2) (mod .n 4) (min .n 9) (max .n 9) => [10 -2 42 3 3 7 9]
        print (addf 0.1 0.2) (subf 1 0.9) (mulf 1.1 1.1) (divf .n 2 2) => [0.3 0.1 1.21 1.75]
        print (minf .n 0.5) (maxf .n 0.5) (ceil 1.1) (floor "1.9") => [0.5 7 2 1]
        print (round 1.256 2) (round 1.23 1 .2) => [1.26 1.3]
        print (int "30.0") (int "30") (int 2.9) (int "x") (float64 "1.5") (float64 .none) => [30 30 2 0 1.5 0]
        print (bytes "2KiB") (duration "1m") (duration_seconds "5ms") => [2048 60 0.005]
        bytes "1.5MB" => [1.5e+06]"#,
    );
}

#[test]
fn times() {
    check(
        r#"__timestamp__ => [2023-11-14 22:13:20.012345678 +0000 UTC]
        now | printf "%s" => [2023-11-14 22:13:20.012347178 +0000 UTC]
        now.Sub __timestamp__ => [1.5µs]
        __timestamp__ | date "02.01.06 15:04:05.00Z-07:00 5,9999 5.9" => [14.11.23 22:13:20.01Z+00:00 20,0123 20]
        print (unixEpoch now) " " (unixEpochMillis now) => [1700000000 1700000000012]
        __timestamp__ | unixEpochNanos | unixToTime | unixEpochNanos => [1700000000012345678]
        print (unixToTime "19675" | unixEpoch) (unixToTime "1700000000012" | date " 5.000") => [1699920000 20.012]
        date "2006-01-02" 86400 => [1970-01-02]
        toDate "2006-01-02T15:04:05Z07:00" "2024-02-29T01:02:03.000000004Z" => [2024-02-29 01:02:03.000000004 +0000 UTC]
        toDate "02/Jan/2006:15:04:05 -0700" "01/Mar/2024:09:00:00 +0900" | date "Jan 2 15h" => [Mar 1 00h]
        toDate "Jan _2 3:04:05.999PM" "Mar  1 1:02:03.5PM" => [0000-03-01 13:02:03.5 +0000 UTC]
        toDateInZone "20060102" "Asia/Seoul" "20240301" => [2024-03-01 00:00:00 +0900 KST]
        toDate "2006" "2024 and more" => [0001-01-01 00:00:00 +0000 UTC]"#,
    );
}

#[test]
fn plain_templates_skip_the_interpreter() {
    let plain = "{{ .a }} {{- .none }}: {{ __line__ }}";
    assert!(LineTemplate::parse(plain).unwrap().pieces.is_some());
    assert_eq!(render(plain).as_deref(), Ok("/x Y/: the line"));
    assert_eq!(render(plain), render(&[plain, "{{ `` }}"].concat()));
    assert_eq!(render("").as_deref(), Ok(""));
    assert!(
        LineTemplate::parse(plain)
            .unwrap()
            .render(&"x".repeat(run::MAX_BYTES), 0, 0, &[])
            .is_err()
    );
}

#[test]
fn a_template_knows_its_inputs() {
    let parse = |text| LineTemplate::parse(text).unwrap();
    let reads = |template: &LineTemplate| {
        [
            template.reads_line(),
            template.reads_time(),
            template.reads_clock(),
        ]
    };
    let template =
        parse("{{ with $v := fromJson .b }}{{ $v.c }}{{ $.a }}{{ else }}{{ now.Unix }}{{ end }}");
    let _: &(dyn Send + Sync) = &template;
    assert_eq!(template.labels().unwrap(), ["a", "b"]);
    assert_eq!(reads(&template), [false, false, true]);
    assert_eq!(
        reads(&parse("{{ print __line__ __timestamp__ }}")),
        [true, true, false]
    );
    for text in [
        "{{ . }}",
        "{{ index $ .a }}",
        "{{ $v := . }}{{ $v.a }}",
        "{{ template `t` . }}",
    ] {
        assert_eq!(parse(text).labels(), None, "{text}");
    }
}

#[test]
fn errors_and_the_budget() {
    for (template, said) in [
        ("{{ humanize 1 }}", "function humanize is not defined"),
        ("{{ div 1 .none }}", "div: division by zero"),
        ("{{ divf 1 0 }}", "division by zero"),
        ("{{ bytes .a }}", "expected a size"),
        ("{{ unixToTime .n }}", "expected a Unix time"),
        ("{{ urldecode `%f` }}", "two hex digits"),
        ("{{ count `(` .a }}", "unclosed group"),
        ("{{ repeat -1 .a }}", "negative"),
        ("{{ repeat 9223372036854775807 .a }}", "print less"),
        ("{{ alignRight 9223372036854775807 .a }}", "print less"),
        (r#"{{ repeat 999999 "\n" | indent 999999 }}"#, "print less"),
        (
            "{{ $a := repeat 999999 `a` }}{{ replace `` $a $a }}",
            "print less",
        ),
        (
            "{{ $a := repeat 999999 `a` }}{{ range 9999 }}{{ if lt $a $a }}{{ end }}{{ end }}",
            "did not end",
        ),
        ("{{ repeat 999999 `a` | count `a` }}", "did not end"),
    ] {
        let error = render(template).unwrap_err().to_string();
        assert!(error.contains(said), "{template}: {error}");
    }
    assert!(crate::Template::parse("{{ lower `A` }}").is_err());
}
