"""A reload applies changed settings, names those that need a restart, or changes nothing."""

import contextlib
import http.client
import shutil
import signal
import socket
import ssl
from collections.abc import Iterator

import pytest
from s3_stub import StubBucket, error
from support import Site, listens, read, wait

pytestmark = pytest.mark.xdist_group("reload")

CONSOLE = "[console]\nenabled = true\n"
CACHE = "[cache]\nkeys = 2048\n"
OPERATOR = ["--token-file=olga.token", "operator"]


class Node:
    """The only node of a cluster. This class also takes the part of its service manager."""

    def __init__(self, site: Site):
        self.site = site
        self.ip = site.ip(1)
        self.manager = site.cleanup.enter_context(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        self.manager.bind(str(site.directory / "notify"))
        self.manager.setblocking(False)
        self.last_status = ""

        site.configure()
        site.start(environment={"NOTIFY_SOCKET": str(site.directory / "notify")})
        self.file = site.directory / "1.toml"
        self.original = read(self.file)

    def edit(self, sections: str = "", **lines: str) -> None:
        """Writes the original file with more sections, and with more lines in the named ones."""
        text = self.original
        for section, line in lines.items():
            text = text.replace(f"[{section}]\n", f"[{section}]\n{line}\n")
        self.file.write_text(text + sections)

    def reload(self, sections: str = "", **lines: str) -> dict:
        self.edit(sections, **lines)
        self.status_line()
        return self.site.json(*OPERATOR, "reload")["nodes"][0]["settings"]

    def refusal(self, sections: str) -> str:
        self.edit(sections)
        done = self.site.run(*OPERATOR, "reload", check=False)
        assert done.returncode != 0 and "node 1 keeps its previous settings" in done.stderr
        return done.stderr

    def status_line(self) -> str:
        with contextlib.suppress(BlockingIOError):
            while True:
                self.last_status = self.manager.recv(4096).decode().strip()
        return self.last_status

    def finding(self) -> tuple[str, str]:
        report = self.site.json(*OPERATOR, "diagnose", check=False)
        [finding] = [finding for finding in report["findings"] if finding["what"] == "configuration"]
        return finding["level"], finding["text"]

    def log(self) -> str:
        return read(self.site.directory / "node-1.log")

    def metrics(self, port: int = 7403) -> str:
        return f'[metrics]\nlisten = "{self.ip}:{port}"\n'

    def connect(self, port: int = 7400) -> http.client.HTTPSConnection:
        context = ssl.create_default_context(cafile=self.site.directory / "pki/ca.pem")
        connection = http.client.HTTPSConnection(self.ip, port, context=context, timeout=20)
        self.site.cleanup.callback(connection.close)
        return connection


def status_of(connection: http.client.HTTPSConnection, path: str) -> int:
    connection.request("GET", path)
    response = connection.getresponse()
    response.read()
    return response.status


@pytest.fixture(scope="module")
def shared_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    with contextlib.ExitStack() as cleanup:
        node = Node(Site(tmp_path_factory.mktemp("reload"), cleanup))
        node.site.init()
        node.site.unseal_all()
        node.site.principal("olga", "cluster", "Operator")
        yield node


@pytest.fixture
def node(shared_node: Node) -> Iterator[Node]:
    yield shared_node
    assert shared_node.reload()["needs_restart"] == []
    assert status_of(shared_node.connect(), "/readyz") == 200


def test_the_metrics_port_opens_changes_its_rule_moves_and_closes(node: Node) -> None:
    assert node.reload(node.metrics())["applied"] == ["metrics.listen"]
    assert status_of(node.connect(7403), "/metrics") == 403

    node.reload(node.metrics() + "require_client_cert = false")
    scraper = node.connect(7403)
    assert status_of(scraper, "/metrics") == 200
    node.reload(node.metrics())
    assert status_of(scraper, "/metrics") == 403

    node.reload(node.metrics(7404) + "require_client_cert = false")
    scraper = node.connect(7404)
    assert status_of(scraper, "/metrics") == 200 and not listens(node.ip, 7403)

    node.reload()
    assert not listens(node.ip, 7404)
    scraper.sock.settimeout(3)
    assert scraper.sock.recv(1) == b""


def test_kmip_can_take_the_port_that_metrics_give_up(node: Node) -> None:
    node.reload(node.metrics())
    node.reload(f'{node.metrics(7404)}[kmip]\nlisten = "{node.ip}:7403"\n')

    assert status_of(node.connect(7404), "/metrics") == 403
    with pytest.raises(OSError):
        status_of(node.connect(7403), "/metrics")
    wait("KMIP has asked for a certificate", lambda: "the TLS handshake of a KMIP client failed" in node.log())


def test_front_ends_change_on_an_open_connection(node: Node) -> None:
    browser = node.connect()
    assert (status_of(browser, "/console/sign-in"), status_of(browser, "/v1/sys/health")) == (404, 200)

    assert node.reload(f"{CONSOLE}[transit]\nenabled = false")["applied"] == ["console.enabled", "transit.enabled"]
    assert (status_of(browser, "/console/sign-in"), status_of(browser, "/v1/sys/health")) == (200, 404)

    for sso, is_offered in ("", False), ('sso_issuer = "corp"', True):
        node.reload(CONSOLE + sso)
        browser.request("GET", "/console/sign-in")
        assert (b"/console/sso" in browser.getresponse().read()) is is_offered

    node.reload()
    assert status_of(browser, "/console/sign-in") == 404


def test_a_proxy_is_trusted_only_while_it_is_listed(node: Node) -> None:
    site = node.site
    curl = ["curl", "-fsS", "--cacert", "pki/ca.pem", "--interface", site.host]
    token = read(site.directory / "admin.token").strip()
    (site.directory / "headers").write_text(f"X-Vault-Token: {token}\nX-Forwarded-For: 198.51.100.7\n")

    for alias, proxies, source in ("proxied", [site.host], "198.51.100.7"), ("direct", [], site.host):
        assert node.reload(api=f"trusted_proxies = {proxies}")["applied"] == ["api.trusted_proxies"]

        site.execute(*curl, "-H", "@headers", "-d", "{}", f"https://{node.ip}:7400/v1/transit/keys/{alias}")
        records = site.json("audit", "list", "--action=CreateKey")["records"]
        assert max(records, key=lambda record: record["index"])["source"] == source
        with_header = site.execute(*curl, "--haproxy-protocol", f"https://{node.ip}:7400/healthz", check=False)
        assert (with_header.returncode == 0) is bool(proxies)


def test_off_site_backups_start_change_their_recipient_and_end(node: Node) -> None:
    site = node.site
    bucket = StubBucket(site)
    assert "missing" in node.refusal(bucket.section.replace('"credentials"', '"missing"'))
    assert "offsite.bucket" in node.reload(bucket.section)["applied"]
    bucket.wait_current()
    first = bucket.folders()

    (site.directory / "identity").unlink()
    bucket.configure(bucket.access[0].removeprefix("--s3-endpoint="))
    assert node.reload(bucket.section)["applied"] == ["offsite.recipient"]
    [folder] = wait("another backup", lambda: bucket.folders() - first)
    [full] = wait("its full copy", lambda: [name for name in bucket.names(folder) if name.endswith(".full.age")])
    site.execute("age", "--decrypt", "--identity=identity", input=bucket.get(full), text=False)

    bucket.fault = lambda *_: error(403, "AccessDenied")
    site.run("key", "create", "not-uploaded")
    wait("the alarm", lambda: site.alarm("offsite_backup_fails"))
    (site.directory / "credentials").unlink()
    assert node.reload(bucket.section + CONSOLE)["applied"] == ["console.enabled"]

    node.reload()
    wait("the uploader is gone", lambda: site.alarm("offsite_uploader_missing"))
    assert site.alarm("offsite_backup_fails") is None
    site.run(*OPERATOR, "snapshot", "end-offsite", "--yes")


def test_webhooks_operators_and_the_log_level_follow_a_reload(node: Node) -> None:
    site = node.site
    port, requests = site.web_server(lambda _: (200, {}, b""))
    (site.directory / "hook.secret").touch(0o600)
    (site.directory / "hook.secret").write_text("whsec_" + "A" * 32)
    add = ["notify", "add", "hook", f"--webhook=http://{site.host}:{port}/", "--secret-file=hook.secret"]
    assert site.run(*add, check=False).returncode != 0 and "command finished" not in node.log()

    node.reload(f'[notice]\nallow = ["{site.host}/32"]\n[log]\nlevel = "debug"\n', cluster='operators = ["ann"]')

    site.run(*add)
    site.run("notify", "test", "hook")
    assert requests
    wait("a debug line", lambda: "command finished" in node.log())
    certificate = ["--client-cert=pki/operator.pem", "--client-key=pki/operator.key"]
    without_token = site.environment | {"CONCLAVE_TOKEN_FILE": ""}
    assert "is not listed" in site.run(*certificate, "status", env=without_token, check=False).stderr


def test_a_failed_reload_changes_nothing(node: Node) -> None:
    site = node.site
    node.reload(node.metrics())
    certificate = ssl.get_server_certificate((node.ip, 7400))
    shutil.copytree(site.directory / "pki", site.directory / "new", ignore=shutil.ignore_patterns("node-1.*"))
    site.run("pki", "issue", "--dir=new", "--node=1", "--host", node.ip)
    node.original = node.original.replace("pki/node-1.", "new/node-1.")

    with socket.create_server((site.host, 7403)):
        for sections, cause in [
            (f'{node.metrics(7404)}[kmip]\nlisten = "{site.host}:7403"', "port 7403 is in use"),
            (f'{node.metrics(7404)}[kmip]\ncert = "absent.pem"\nkey = "absent.key"', "absent."),
            ('[offsite]\nbucket = "s3://backups"', "set all of bucket"),
            ("[metrics]\nlisten = unquoted-secret", "invalid TOML"),
        ]:
            assert cause in node.refusal(CONSOLE + sections)
            assert status_of(node.connect(7403), "/metrics") == 403 and not listens(node.ip, 7404)
            assert status_of(node.connect(), "/console/sign-in") == 404
            assert ssl.get_server_certificate((node.ip, 7400)) == certificate

    wait("the status line has the cause", lambda: "failed: 1.toml: invalid TOML" in node.status_line())
    level, text = node.finding()
    assert level == "warning" and "could not start" in text
    assert "unquoted-secret" not in text + node.status_line() + node.log()

    assert node.reload(node.metrics())["applied"] == ["tls.cert", "tls.key"]
    assert ssl.get_server_certificate((node.ip, 7400)) == read(site.directory / "new/node-1.pem")


def test_a_setting_that_needs_a_restart_is_named_until_it_is_reverted(node: Node) -> None:
    node.edit(CONSOLE + CACHE, cluster='join_token_file = "join.token"')
    level, text = node.finding()
    assert level == "warning" and text.startswith("reload needed for console.enabled; restart needed for cache.keys")

    assert node.site.run(*OPERATOR, "reload").stdout.splitlines()[1:] == [
        "node 1: applied console.enabled",
        "node 1: restart needed for cache.keys",
        "node 1: its next start will apply cluster.join_token_file",
    ]
    summary = "applied console.enabled; restart needed for cache.keys"
    wait("the status line", lambda: node.status_line().endswith(summary))
    wait("the log", lambda: '"needs_restart":"cache.keys"' in node.log())

    assert node.reload(CONSOLE + CACHE) == {"applied": [], "needs_restart": ["cache.keys"], "at_next_start": []}
    assert node.finding()[1].startswith("restart needed for cache.keys")
    node.reload(CONSOLE)
    assert node.finding()[0] == "ok"


def test_sighup_reloads_a_node_that_is_not_initialized(site: Site) -> None:
    node = Node(site)
    wait("the node is ready", node.status_line)

    node.edit(node.metrics(), cluster='join_token_file = "join.token"')
    site.nodes[1].send_signal(signal.SIGHUP)

    summary = "; reload 1 applied metrics.listen; restart needed for cluster.join_token_file"
    wait("the status line", lambda: node.status_line().endswith(summary))
    assert status_of(node.connect(7403), "/metrics") == 403
