"""A new user's laptop and browser, and the OpenID provider at which they sign in."""

import copy
import re
import shutil
import subprocess
import urllib.parse
import urllib.request
from pathlib import Path
from typing import Any

from support import CONCLAVE, ENVIRONMENT, Site, listens, read, wait

MODULES = Path(__file__).parents[2] / "target/ci-tools/console/node_modules"
PROVIDER_PORT = 9400


def provider_url(site: Site) -> str:
    return f"http://{site.host}:{PROVIDER_PORT}"


def start_provider(site: Site) -> None:
    shutil.copy(Path(__file__).with_name("node") / "login_provider.mjs", site.directory)
    (site.directory / "node_modules").symlink_to(MODULES)
    site.spawn("provider", "node", "login_provider.mjs", provider_url(site))
    wait("the provider listens", lambda: listens(site.host, PROVIDER_PORT))


class Browser:
    """Signs in as `account`, or declines if that is empty."""

    def __init__(self, account: str):
        self.account = account
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor())
        self.opener.addheaders = [("X-Account", account)]

    def open(self, url: str, **form: str) -> str:
        with self.opener.open(url, urllib.parse.urlencode(form).encode() or None, timeout=60) as response:
            return response.read().decode()

    def enter_code(self, url: str, code: str) -> None:
        [xsrf] = re.findall(r'name="xsrf" value="(.*?)"', self.open(url))
        self.open(url, xsrf=xsrf, user_code=code, **{"confirm" if self.account else "abort": "yes"})


class Laptop:
    """Has a home folder, and no variable or file of the cluster."""

    def __init__(self, kms: Site, home: Path):
        self.site = copy.copy(kms)
        self.site.directory = home
        self.site.environment = ENVIRONMENT | {"HOME": str(home)}
        self.config = home / ".config/conclave"
        self.log = home / "login.log"

    def run(self, line: str, code: int = 0, **variables: object) -> str:
        environment = self.site.environment | {name: str(value) for name, value in variables.items()}
        done = self.site.run(*line.split(), check=False, env=environment, stdin=subprocess.DEVNULL)
        assert done.returncode == code, f"{line}: {done.stdout}{done.stderr}"
        return done.stderr + done.stdout

    def json(self, line: str) -> Any:
        return self.site.json(*line.split())

    def start(self, line: str) -> tuple[str, str]:
        """Starts a sign-in, and returns the URL and, in the device flow, the code that it shows."""
        self.log.unlink(missing_ok=True)
        self.process = self.site.spawn("login", CONCLAVE, *line.split(), environment=self.site.environment)

        def shown() -> list[tuple[str, str]]:
            assert self.process.poll() is None, read(self.log)
            return re.findall(r"(?:open|machine:\n ) (http\S+)(?: and enter the code (\S+))?\n", read(self.log))

        return wait("the command shows a URL", shown)[0]

    def finish(self, code: int = 0) -> str:
        assert self.process.wait(60) == code, read(self.log)
        return read(self.log)

    def sign_in(self, line: str, account: str, code: int = 0) -> str:
        url, user_code = self.start(line)
        if user_code:
            Browser(account).enter_code(url, user_code)
        else:
            Browser(account).open(url)
        return self.finish(code)
