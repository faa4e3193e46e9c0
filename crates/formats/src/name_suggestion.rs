//! "Did you mean" suggestions for mistyped names.

/// The longest name that gets a suggestion. Longer input is unlikely to be a typo and is slow to compare.
const MAX_SUGGESTED_NAME_LEN: usize = 200;

/// Returns the known name that `name` probably meant: one within a few typos, or one with the same last component in
/// another dotted section.
pub fn nearest<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    let last = |name: &str| name.rsplit('.').next().unwrap_or_default().to_owned();
    let distance = |candidate: &str| {
        let whole = strsim::damerau_levenshtein(name, candidate);
        let tail = strsim::damerau_levenshtein(&last(name), &last(candidate)) + 1;
        whole.min(tail)
    };
    let most = 1 + last(name).chars().count() / 4;
    if name.len() > MAX_SUGGESTED_NAME_LEN {
        return None;
    }
    let best = known.iter().min_by_key(|candidate| {
        (distance(candidate), strsim::damerau_levenshtein(name, candidate))
    })?;
    (distance(best) <= most).then_some(*best)
}
