//! The bodies that chat services accept. In neither of them can a user's text mention anybody or disguise a link.

use serde_json::{Value, json};

/// The domains of Teams' webhooks. Its workflows acknowledge any body, and then post only a card.
const TEAMS_DOMAINS: [&str; 8] = [
    ".logic.azure.com",
    ".logic.azure.us",
    ".powerplatform.com",
    ".powerplatform.microsoft.us",
    ".appsplatform.us",
    ".flow.microsoft.com",
    ".powerautomate.com",
    ".webhook.office.com",
];

pub(super) fn message(host: &str, text: &str) -> Value {
    if TEAMS_DOMAINS.iter().any(|domain| host.ends_with(domain)) {
        card(text)
    } else {
        code_block(text)
    }
}

/// Unlike a `TextBlock`, a `TextRun` is not read as Markdown.
fn card(text: &str) -> Value {
    let block =
        |line| json!({"type": "RichTextBlock", "inlines": [{"type": "TextRun", "text": line}]});
    let body: Vec<_> = text.lines().filter(|line| !line.is_empty()).map(block).collect();

    let content = json!({"$schema": "http://adaptivecards.io/schemas/adaptive-card.json", "type": "AdaptiveCard", "version": "1.2", "body": body});
    json!({"type": "message", "attachments": [{"contentType": "application/vnd.microsoft.card.adaptive", "contentUrl": null, "content": content}]})
}

/// Slack reads `<!channel>` even in a block of code.
fn code_block(text: &str) -> Value {
    json!({"text": format!("```\n{}\n```", text.replace('`', "'").replace('<', "‹"))})
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOSTILE: &str = "```\n<!channel> [click](https://example.org)";

    #[test]
    fn slack_and_mattermost_get_one_block_of_code() {
        let expected = json!({"text": "```\n'''\n‹!channel> [click](https://example.org)\n```"});
        for host in ["hooks.slack.com", "powerplatform.com.example.org"] {
            assert_eq!(message(host, HOSTILE), expected);
        }
    }

    #[test]
    fn teams_gets_a_card_with_plain_text() {
        let mut body = message("a.01.environment.api.powerplatform.com", HOSTILE);
        let card = body["attachments"][0]["content"].take();

        assert_eq!((&body["type"], &card["type"]), (&json!("message"), &json!("AdaptiveCard")));
        assert_eq!(card["body"][1]["inlines"], json!([{"type": "TextRun", "text": &HOSTILE[4..]}]));
    }
}
