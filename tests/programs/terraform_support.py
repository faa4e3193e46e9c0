"""Runs OpenTofu with one provider, which comes from the directory in which conda installs it."""

import json
import shutil
import subprocess
from pathlib import Path

# The AWS provider polls for ten minutes before it reports that a value does not read back.
COMMAND_TIMEOUT_S = 900


class Tofu:
    """A working directory with a copy of `files`, which maps names to their text."""

    def __init__(self, site, provider, environment, files):
        self.site, self.directory = site, site.directory / "terraform"
        self.state_file = self.directory / "terraform.tfstate"
        mirror = Path(shutil.which("tofu")).parents[1] / "plugins"
        [source] = mirror.glob(f"*/hashicorp/{provider}")
        required = {"required_providers": {provider: {"source": str(source.relative_to(mirror))}}}
        self.directory.mkdir()
        for name, text in (files | {"source_override.tf.json": json.dumps({"terraform": required})}).items():
            (self.directory / name).write_text(text)
        # Without a `direct` block, OpenTofu asks no registry.
        settings = site.directory / "tofurc"
        settings.write_text(f'provider_installation {{\n  filesystem_mirror {{ path = "{mirror}" }}\n}}\n')
        self.environment = environment | {"TF_CLI_CONFIG_FILE": str(settings), "TF_INPUT": "0"}
        self.run("init")

    def run(self, *arguments, check=True, **variables):
        values = {f"TF_VAR_{name}": json.dumps(value).strip('"') for name, value in variables.items()}
        options = {"cwd": self.directory, "env": self.environment | values, "timeout": COMMAND_TIMEOUT_S}
        return self.site.execute("tofu", *arguments, "-no-color", check=check, stdin=subprocess.DEVNULL, **options)

    def apply(self, **options):
        return self.run("apply", "-auto-approve", **options)

    def assert_empty_plan(self, **variables):
        self.run("plan", "-detailed-exitcode", **variables)

    def destroy(self, **variables):
        self.run("destroy", "-auto-approve", **variables)
        assert self.instances() == {}

    def instances(self):
        """Returns the attributes of each resource and data source in the state, by address."""
        instances = {}
        for resource in json.loads(self.state_file.read_text())["resources"]:
            name = f"{'data.' * (resource['mode'] == 'data')}{resource['type']}.{resource['name']}"
            for instance in resource["instances"]:
                index = f"[{json.dumps(instance['index_key'])}]" if "index_key" in instance else ""
                instances[name + index] = instance["attributes"]
        return instances

    def configurable_attributes(self, types):
        """Returns `TYPE.ATTRIBUTE` for everything that a configuration can set, according to the provider."""
        [schema] = json.loads(self.run("providers", "schema", "-json").stdout)["provider_schemas"].values()
        schemas = schema["resource_schemas"] | {f"data.{n}": it for n, it in schema["data_source_schemas"].items()}

        def names(prefix, block):
            for name, attribute in block.get("attributes", {}).items():
                # The plugin SDK declares every `id` as optional, but ignores its value.
                if (attribute.get("optional") or attribute.get("required")) and name != "id":
                    yield f"{prefix}.{name}"
            for name, nested in block.get("block_types", {}).items():
                yield from names(f"{prefix}.{name}", nested["block"])

        return {name for kind in types for name in names(kind, schemas[kind]["block"])}

    def import_into_new_state(self, import_id, unread, **variables):
        """Imports the resources of `main.tf`, which must change nothing. `unread` lists by type the attributes that the
        provider never reads from the server. Afterwards the directory is as before."""
        main, imports, overrides = (self.directory / "main.tf").read_text(), [], []
        for address, attributes in self.instances().items():
            kind, name = address.partition("[")[0].rsplit(".", 1)
            if f'resource "{kind}" "{name}"' in main:
                imports.append(f'import {{\n  to = {address}\n  id = "{import_id(attributes)}"\n}}\n')
                ignored = f"lifecycle {{ ignore_changes = [{unread.get(kind, '')}] }}"
                overrides.append(f'resource "{kind}" "{name}" {{\n  {ignored}\n}}\n')
        hidden = {path: path.read_text() for path in (self.state_file, self.directory / "uses.tf")}
        added = {self.directory / "imports.tf": imports, self.directory / "unread_override.tf": overrides}
        for path in hidden:
            path.unlink()
        for path, blocks in added.items():
            path.write_text("".join(blocks))
        output = self.apply(**variables).stdout
        assert f"Resources: {len(imports)} imported, 0 added, 0 changed, 0 destroyed." in output, output
        self.assert_empty_plan(**variables)
        for path in added:
            path.unlink()
        for path, text in hidden.items():
            path.write_text(text)


def type_of(address):
    return address.partition("[")[0].rpartition(".")[0]


def exercised_attributes(before, after):
    """Returns `TYPE.ATTRIBUTE` for each attribute that has changed in a resource, or that is set in a data source."""

    def values(prefix, attributes):
        for name, value in attributes.items():
            # A block is an object or a list of objects. So are some attributes, whose extra names do no harm.
            for item in value if isinstance(value, list) else [value]:
                if isinstance(item, dict):
                    yield from values(f"{prefix}.{name}", item)
            if value:
                yield f"{prefix}.{name}", json.dumps(value, sort_keys=True)

    exercised = set()
    for address, attributes in after.items():
        old = {} if address.startswith("data.") else before[address]
        exercised |= {name for name, _ in {*values(type_of(address), old)} ^ {*values(type_of(address), attributes)}}
    return exercised
