//! Reads the access key for a bucket. It comes from this file alone, never from the environment or a metadata service.

use super::error::CredentialsError;
use conclave_formats::text::InputText;
use rusty_s3::Credentials;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// The parser's only error. `InputText` requires one that is `Copy`, and so cannot hold the input.
#[derive(Clone, Copy, Debug)]
struct SeveralProfiles;

pub(super) fn read(path: &Path) -> Result<Credentials, CredentialsError> {
    let text = InputText::read(path)?;
    if path.metadata().is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o007 != 0) {
        return Err(CredentialsError::OpenToOthers);
    }

    text.parse_exact(parse)
        .map_err(|SeveralProfiles| CredentialsError::SeveralProfiles)?
        .ok_or(CredentialsError::Incomplete)
}

/// Reads one profile of the AWS CLI, or the same names as shell variables.
fn parse(text: &str) -> Result<Option<Credentials>, SeveralProfiles> {
    let value = |name: &str| {
        let pairs = text
            .split(['\n', '\r'])
            .filter_map(|line| line.trim().trim_start_matches("export ").split_once('='));
        let mut values = pairs
            .filter(|(it, _)| it.trim().eq_ignore_ascii_case(name))
            .map(|(_, value)| value.trim().trim_matches(['"', '\'']));
        match (values.next(), values.next()) {
            (_, Some(_)) => Err(SeveralProfiles),
            (value, None) => Ok(value.filter(|it| !it.is_empty())),
        }
    };
    Ok(
        match (
            value("aws_access_key_id")?,
            value("aws_secret_access_key")?,
            value("aws_session_token")?,
        ) {
            (Some(id), Some(secret), Some(token)) => {
                Some(Credentials::new_with_token(id, secret, token))
            }
            (Some(id), Some(secret), None) => Some(Credentials::new(id, secret)),
            _ => None,
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_profile_or_shell_variables_are_read() {
        let profile = "# aws_access_key_id = old\r\n[default]\r\naws_access_key_id = id\r\naws_secret_access_key = a/b+=\r\n";
        for text in [profile, "export AWS_ACCESS_KEY_ID=id\nexport AWS_SECRET_ACCESS_KEY='a/b+='"] {
            let found = parse(text).unwrap().unwrap();
            assert_eq!((found.key(), found.secret()), ("id", "a/b+="));
        }
        assert!(parse(&profile.repeat(2)).is_err());
        assert!(parse("aws_access_key_id = id").unwrap().is_none());
    }
}
