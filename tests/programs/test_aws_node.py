"""Node's AWS SDK needs only the file `env.aws` of a development cluster, and an access key."""

import shutil
from pathlib import Path

from vault_support import offline

MODULES = Path(__file__).parents[2] / "target/ci-tools/node/node_modules"


def test_the_sdk_works_after_sourcing_env_aws(site):
    directory = site.development_cluster("--nodes", 1)
    # The SDK's default file, so that no other variable is needed.
    (site.directory / ".aws").mkdir()
    site.run("access-key", "create", "admin", "--out", ".aws/credentials")
    shutil.copy(Path(__file__).with_name("node") / "aws.test.mjs", site.directory)
    (site.directory / "node_modules").symlink_to(MODULES)
    # Without its endpoint variable, the SDK would turn to AWS.
    script = '. "$1" && case $AWS_ENDPOINT_URL_KMS in https://127.*) node aws.test.mjs ;; *) exit 1 ;; esac'
    for own, region in [({}, "us-east-1"), ({"AWS_DEFAULT_REGION": "eu-west-1"}, "eu-west-1")]:
        environment = offline(site) | own | {"AWS_EC2_METADATA_DISABLED": "true", "EXPECTED_REGION": region}
        output = site.execute("sh", "-c", script, "sh", directory / "env.aws", env=environment).stdout
        assert "pass 2" in output, output
