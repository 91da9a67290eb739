//! Recognises the requests by which chats show a preview of a link.

use axum::http::{HeaderMap, Method, header::USER_AGENT};

/// Parts of their user agents, in lower case. A plain `bot` would also refuse scripts, such as the
/// hooks of certbot.
const AGENTS: [&str; 19] = [
    // Teams, Skype, Outlook and Zulip.
    "uripreview",
    "urlpreview",
    "microsoftpreview",
    "bingpreview",
    "slackbot",
    "slack-imgproxy",
    "discordbot",
    "telegrambot",
    "mattermost-bot",
    "rocket.chat",
    // Matrix.
    "synapse (bot",
    // Google Chat and Messages.
    "developers.google.com/+/web/snippet",
    // Signal sends this too.
    "whatsapp/",
    // iMessage sends these too.
    "facebookexternalhit",
    "twitterbot",
    "linkedinbot",
    "mastodon/",
    // Services that make previews for wikis and ticket systems.
    "iframely",
    "embedly",
];

/// Returns whether a request only fetches a preview.
pub(super) fn is_preview(method: &Method, headers: &HeaderMap) -> bool {
    let agent = headers.get(USER_AGENT).map(|agent| String::from_utf8_lossy(agent.as_bytes()));
    let agent = agent.unwrap_or_default().to_ascii_lowercase();
    method.is_safe() && AGENTS.iter().any(|part| agent.contains(part))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_preview_by(method: &Method, agent: &str) -> bool {
        is_preview(method, &HeaderMap::from_iter([(USER_AGENT, agent.parse().unwrap())]))
    }

    #[test]
    fn chats_are_told_from_scripts() {
        for agent in [
            "Slackbot-LinkExpanding 1.0 (+https://api.slack.com/robots)",
            "Mozilla/5.0 (Windows NT 6.1; WOW64) SkypeUriPreview Preview/0.5",
            "Mozilla/5.0 (compatible; ZulipURLPreview/9.0; +https://chat.example.org)",
            "Synapse (bot; +https://github.com/matrix-org/synapse)",
            "TelegramBot (like TwitterBot)",
            "Mattermost-Bot/1.1",
        ] {
            assert!(is_preview_by(&Method::GET, agent), "{agent}");
            assert!(!is_preview_by(&Method::POST, agent), "{agent}");
        }
        for agent in [
            "curl/8.5.0",
            "Wget/1.21.4",
            "python-requests/2.32.3",
            "Go-http-client/1.1",
            "Mozilla/5.0 (Windows NT; Windows NT 10.0; en-US) WindowsPowerShell/5.1.19041.1",
            "certbot-hook",
            "backup-bot/2.0-preview",
        ] {
            assert!(!is_preview_by(&Method::GET, agent), "{agent}");
        }
        assert!(!is_preview(&Method::HEAD, &HeaderMap::new()));
    }
}
