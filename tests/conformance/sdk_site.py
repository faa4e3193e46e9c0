"""A site with shortcuts that prepare a case without starting the command line."""

import functools
import itertools

from support import Site, wait

import conclave
from conclave import v1

SECONDS = {"s": 1, "m": 60, "h": 3_600}

_numbers = itertools.count(1)


class SdkSite(Site):
    @functools.cached_property
    def admin(self):
        """The administrator's client, in the process of the test."""
        return self.cleanup.enter_context(conclave.Client(**self.client_options({}), timeout=60))

    def client_options(self, given):
        """Returns the defaults for a client whose other options are `given`."""
        options = {}
        if "CONCLAVE_ADDR" in self.environment:
            options["addrs"] = self.environment["CONCLAVE_ADDR"].split(",")
        if "ca_cert_pem" not in given:
            options["ca_cert"] = self.directory / self.environment["CONCLAVE_CA_CERT"]
        if not given.keys() & {"token", "client_cert", "client_cert_pem"}:
            options["token_file"] = self.directory / self.environment.get("CONCLAVE_TOKEN_FILE", "admin.token")
        return options

    def key(self, cache_age="1h", message_format=1, **fields):
        """Creates a key with these fields of `CreateKey`, and returns its alias."""
        alias = fields.setdefault("alias", f"key-{next(_numbers)}")
        self.admin.keys.create_key(**fields)

        if cache_age:
            self.admin.keys.set_cache_age(key=alias, max_cache_age_s=int(cache_age[:-1]) * SECONDS[cache_age[-1]])
        if message_format != 1:
            self.admin.keys.set_message_format(key=alias, message_format=message_format)
        return alias

    def user(self, scope, *roles):
        """Creates a principal with these roles, and returns its name and its token file."""
        name = f"user-{next(_numbers)}"
        self.admin.access.create_principal(name=name)
        for role in roles:
            self.admin.bind_role(role, principal=name, scope=scope)

        token_file = self.directory / f"{name}.token"
        token_file.touch(0o600)
        token_file.write_text(self.admin.access.create_token(principal=name).secret + "\n")
        return name, token_file

    def calls(self, key):
        """Returns the `v1.AuditRecord` of each use of a key."""
        uses = []
        cursor = b""
        while True:
            page = self.admin.audit.read_audit(filter=v1.ListAuditRequest(key=key), after=cursor)
            uses += [record for record in page.records if record.node]
            if page.is_end:
                return uses
            cursor = page.next

    def wait_for_confirmation(self, key):
        """Waits until the cached branch keys of each holder are confirmed again or expire.

        A node reports the clients of one principal as one holder. To wait for each client, give each a principal.
        """

        def confirmations():
            holders = self.admin.keys.get_impact(key=key).cache_holders
            return {(holder.principal, holder.confirmed_at) for holder in holders}

        before = confirmations()
        assert before, f"no client holds a branch key of {key}"
        wait("the keys are confirmed again", lambda: before.isdisjoint(confirmations()))
