# A contact point for Telegram. Set the token and the chat, copy this file to ../alerting/, and name `telegram` as a receiver in your policy.
apiVersion: 1
contactPoints:
  - orgId: 1
    name: telegram
    receivers:
      - uid: heartprobe-telegram
        type: telegram
        settings:
          bottoken: "123456:REPLACE-ME"
          # In quotes: Grafana refuses a number.
          chatid: "-1001234567890"
          # Grafana's default is HTML, and it escapes nothing. Telegram would refuse the page of a scope such as site=fra<>site=ams.
          parse_mode: None
          disable_web_page_preview: true
          message: |-
            {{ range .Alerts }}[{{ .Status | toUpper }}] {{ .Annotations.summary }}
            {{ .Annotations.description }}
            {{ end }}
