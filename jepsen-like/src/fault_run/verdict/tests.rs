use super::*;
use crate::fault_run::history;

/// A valid history. Key 0 is disabled, key 1 is guarded by approvals, and of the short-lived keys 0 is purged.
const HISTORY: &str = r#"{"start":{"seed":1,"control":null,"is_upgrade":false}}
10 20 {"create":0} {"done":{"index":5}}
30 40 {"disable":0} {"done":{"index":6}}
{"fault":{"nemesis":"kill","nodes":[1],"detail":"","begun":41,"ended":49}}
50 60 {"encrypt":0} {"refused":"KEY_STATE"}
51 61 {"rotate":0} {"refused":"NO_QUORUM"}
52 62 {"create":1} {"done":{}}
63 64 {"delete":1},"unapproved":true {"refused":"APPROVAL_REQUIRED"}
10 20 {"short":[0,"create"]} {"done":{}}
11 21 {"short":[1,"create"]} {"done":{}}
30 40 {"short":[0,"purge"]} {"done":{}}
50 60 {"short":[0,"decrypt"]} {"refused":"NOT_FOUND"}
{"renewal":{"is_rekey":true,"epoch":2}}
{"healed":100}
{"unsealing":[2]}
110 120 {"get":0} {"done":{"version":1,"revision":2}}
110 120 {"get":1} {"done":{"version":1,"revision":1,"state":"enabled"}}
110 120 {"short":[0,"get"]} {"refused":"NOT_FOUND"}
110 120 {"short":[1,"get"]} {"done":{"version":1}}
{"digest":{"node":1,"index":9,"digest":"aa"}}
{"digest":{"node":2,"index":9,"digest":"aa"}}
{"scan":{"node":1,"found":[1]}}
{"audit":{"node":1,"problem":null}}
{"scan":{"node":2,"found":[1]}}
{"audit":{"node":2,"problem":null}}
"end"
"#;

/// Judges the history after replacing a part of it.
fn judge(changes: &[(&str, &str)]) -> Verdict {
    let text = changes.iter().fold(HISTORY.to_owned(), |text, (from, to)| {
        assert!(text.contains(from), "{from}");
        text.replacen(from, to, 1)
    });
    let expand = |line: &str| match line.split(' ').collect::<Vec<_>>()[..] {
        [invoked, returned, action, outcome] => format!(
            r#"{{"call":{{"client":1,"node":1,"protocol":"grpc","invoked":{invoked},"returned":{returned},"action":{action},"outcome":{outcome}}}}}"#
        ),
        _ => line.to_owned(),
    };
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, text.lines().map(expand).collect::<Vec<_>>().join("\r\n")).unwrap();
    Verdict::of(&history::read(file.path()).unwrap())
}

const USED_WHILE_DISABLED: (&str, &str) =
    (r#"{"refused":"KEY_STATE"}"#, r#"{"done":{"version":1}}"#);

#[test]
fn each_violation_is_found_by_its_invariant() {
    assert_eq!(judge(&[]).conclusion(), Conclusion::Valid, "{:?}", judge(&[]));
    let key = "linearizability of a key";
    let table = [
        (USED_WHILE_DISABLED, key),
        ((r#""revision":2}"#, r#""revision":1,"state":"enabled"}"#), key),
        ((r#""revision":1,"state":"enabled""#, r#""revision":2,"state":"pending_deletion""#), key),
        ((r#"{"refused":"APPROVAL_REQUIRED"}"#, r#"{"done":{}}"#), "two principals approve"),
        (("NO_QUORUM", "PERMISSION_DENIED"), "valid requests are served"),
        ((r#"{"refused":"NOT_FOUND"}"#, r#"{"done":{}}"#), "a purged key never returns"),
        (
            (r#""get"]} {"done":{"version":1}}"#, r#""get"]} {"refused":"NOT_FOUND"}"#),
            "acknowledged changes survive",
        ),
        ((r#""found":[1]"#, r#""found":[0,1]"#), "purged keys are erased"),
        ((r#""unsealing":[2]"#, r#""unsealing":[1,2]"#), "exactly one set of shares unseals"),
        ((r#""unsealing":[2]"#, r#""unsealing":[1]"#), "exactly one set of shares unseals"),
        ((r#""digest":"aa""#, r#""digest":"bb""#), "replicas agree"),
        ((r#""problem":null"#, r#""problem":"broken""#), "the audit log verifies"),
        ((r#"{"healed":100}"#, r#"{"finding":"stuck"}"#), "nodes work and recover"),
    ];
    for (change, invariant) in table {
        let verdict = judge(&[change]);
        assert_eq!(verdict.conclusion(), Conclusion::Violation, "{change:?}");
        assert_eq!(
            verdict.violations.iter().map(|it| it.invariant).collect::<Vec<_>>(),
            [invariant],
            "{change:?}"
        );
    }
}

#[test]
fn an_inconclusive_run_is_a_harness_failure() {
    let table = [
        ((r#""end""#, ""), "cut short"),
        (("30 40", "{"), "line 3"),
        ((r#""end""#, "\"end\"\n\"end\""), "nothing after"),
        ((r#"{"start":{"seed":1,"control":null,"is_upgrade":false}}"#, ""), "one `start`"),
        ((r#"{"scan":{"node":2,"found":[1]}}"#, ""), "final checks"),
        ((r#""is_rekey":true"#, r#""is_rekey":false"#), "no rekey"),
        (
            (r#""get"]} {"done":{"version":1}}"#, r#""get"]} {"refused":"SEALED"}"#),
            "not read after",
        ),
        (("30 40", "40 30"), "returns before"),
        (
            (r#"{"fault":{"nemesis":"kill","nodes":[1],"detail":"","begun":41,"ended":49}}"#, ""),
            "no fault",
        ),
        (("110 120", "90 120"), "not read after"),
        ((r#"{"unsealing":[2]}"#, ""), "final checks"),
        ((r#""found":[1]"#, r#""found":[]"#), "misses the label"),
        ((r#"{"healed":100}"#, r#"{"harness_failure":"strace"}"#), "strace"),
        ((r#""control":null"#, r#""control":"no-sync""#), "was not found"),
    ];
    for (change, text) in table {
        let verdict = judge(&[change]);
        assert_eq!(verdict.conclusion(), Conclusion::HarnessFailure, "{change:?}: {verdict:?}");
        assert!(verdict.harness_failures[0].contains(text), "{change:?}: {verdict:?}");
    }
}

#[test]
fn a_violation_in_a_control_is_the_expected_result() {
    let verdict =
        judge(&[(r#""control":null"#, r#""control":"no-read-barrier""#), USED_WHILE_DISABLED]);
    assert_eq!(verdict.conclusion(), Conclusion::Caught);
}
