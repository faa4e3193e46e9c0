"""Mail and webhooks follow the rules that their receivers expect."""

import base64
import email
import socket
import ssl

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult
from support import wait

ALLOW = '[notice]\nallow = ["127.0.0.0/8"]\n'


class MailServer:
    """Accepts the password `right`, and every recipient but `gone@`."""

    def __init__(self, site, password):
        self.logins, self.recipients, self.mails, self.is_over_quota = [], [], [], False
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(*site.issue(9, site.host))
        options = {"tls_context": tls, "require_starttls": True, "auth_required": True, "authenticator": self.log_in}
        server = Controller(self, hostname=site.host, port=2525, server_hostname="mail.example.test", **options)
        server.start()
        site.cleanup.callback(server.stop)
        (site.directory / "password").write_text(password)
        smtp = f'host = "{site.host}"\nport = 2525\nfrom = "kms@example.test"\nuser = "kms"\n'
        smtp += f'password_file = "{site.directory}/password"'
        site.cluster(extra=f"[notice.smtp]\n{smtp}", environment={"SSL_CERT_FILE": "pki/ca.pem"})

    def log_in(self, server, session, envelope, mechanism, credentials):
        self.logins.append(credentials.password)
        return AuthResult(success=credentials.password == b"right", handled=False)

    async def handle_MAIL(self, server, session, envelope, address, options):
        if self.is_over_quota:
            return "550 5.4.5 daily limit exceeded"
        envelope.mail_from = address
        return "250 OK"

    async def handle_RCPT(self, server, session, envelope, address, options):
        self.recipients.append(address)
        if address.startswith("gone@"):
            return "550 5.1.1 no such user"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server, session, envelope):
        self.mails.append((session.host_name, email.message_from_bytes(envelope.content)))
        return "250 OK"


def subscription(site, name):
    return next(it for it in site.json("notify", "list")["subscriptions"] if it["name"] == name)


def add_webhook(site, name, answer):
    port, requests = site.web_server(lambda _: answer)
    (site.directory / "secret").write_text("whsec_" + base64.b64encode(bytes(range(32))).decode())
    url = f"http://{site.host}:{port}/in?sig=1"
    site.run("notify", "add", name, "--webhook", url, "--secret-file", "secret", "--events", "key.state_changed")
    return requests


def test_mail_names_the_host_and_a_refused_recipient_is_not_tried_again(site):
    server = MailServer(site, "right")
    for name in ("ann", "gone"):
        site.run("notify", "add", name, "--email", f"{name}@example.test", "--events", "key.state_changed")
    site.run("key", "disable", "orders", "--yes")
    greeting, mail = wait("a mail", lambda: server.mails)[0]
    assert greeting == socket.gethostname()
    assert (mail["MIME-Version"], mail["Auto-Submitted"]) == ("1.0", "auto-generated")
    wait("the refusal", lambda: "no such user" in (subscription(site, "gone")["why"] or ""))
    assert subscription(site, "gone")["waiting"] == 0
    assert server.recipients.count("gone@example.test") == 1


def test_a_wrong_password_is_tried_once_and_the_mail_waits_for_the_right_one(site):
    server = MailServer(site, "wrong")
    site.run("notify", "add", "ann", "--email", "ann@example.test")
    site.run("notify", "add", "bob", "--email", "bob@example.test")
    site.run("key", "disable", "orders", "--yes")
    wait("both refusals", lambda: all("535" in (subscription(site, it)["why"] or "") for it in ("ann", "bob")))
    (site.directory / "password").write_text("right")
    wait("both mails", lambda: len(server.mails) >= 2)
    assert server.logins.count(b"wrong") == 1


def test_mail_waits_while_its_sender_is_refused(site):
    server = MailServer(site, "right")
    server.is_over_quota = True
    site.run("notify", "add", "ann", "--email", "ann@example.test", "--events", "key.state_changed")
    site.run("key", "disable", "orders", "--yes")
    wait("the refusal", lambda: "daily limit" in (subscription(site, "ann")["why"] or ""))
    server.is_over_quota = False
    site.run("notify", "test", "ann")
    wait("the mail that waited", lambda: any("orders" in mail.as_string() for _, mail in server.mails))


def test_webhooks_that_are_gone_or_ask_for_time(site):
    site.cluster(extra=ALLOW)
    gone = add_webhook(site, "gone", (410, {}, b""))
    busy = add_webhook(site, "busy", (429, {"Retry-After": 5}, b""))
    site.run("key", "disable", "orders", "--yes")
    wait("a retry", lambda: len(busy) >= 2)
    assert busy[1].at - busy[0].at >= 5
    assert (busy[0].path, busy[0].headers["User-Agent"].split("/")[0]) == ("/in?sig=1", "conclave")
    assert "410" in subscription(site, "gone")["why"]

    # The subscription stays disabled on a node that has restarted.
    site.start()
    site.unseal()
    before = len(busy)
    site.run("key", "enable", "orders")
    wait("two more requests", lambda: len(busy) >= before + 2)
    assert len(gone) == 1
