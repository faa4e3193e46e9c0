"""Stands in for a kubelet: runs the pods of the release `conclave` in the namespace `kms` from the image.

It reads the objects from the API server, and gives each pod its own network, its name, and volumes with the owners and
modes that a kubelet would set. Usage, in a sandbox of tests/manual: pods.py start|probe|forward NODE, or pods.py job.
"""

import base64
import contextlib
import json
import os
import re
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import threading
from http.client import HTTPSConnection
from pathlib import Path

import container

WORK = Path("/tmp/pods")
JOB = 100


def kubectl(*arguments, **options):
    return subprocess.run(["kubectl", "-n", "kms", *arguments], check=True, stdout=subprocess.PIPE, **options).stdout


def get(*arguments):
    return json.loads(kubectl("get", *arguments, "--ignore-not-found", "-o", "json") or "{}")


def address(number):
    return f"192.0.2.{number}"


def connect(number):
    """Creates the pod's network namespace."""
    commands = []
    if not Path("/run/netns").exists():
        commands += ["link add name pods up type bridge", "address add 192.0.2.254/24 dev pods"]
    if not Path(f"/run/netns/pod{number}").exists():
        inside = [f"address add {address(number)}/24 dev eth0", "link set dev eth0 up", "link set dev lo up"]
        commands += [f"netns add pod{number}"]
        commands += [f"link add name pod{number} master pods up type veth peer name eth0 netns pod{number}"]
        commands += [f"-n pod{number} {command}" for command in inside]
    for command in commands:
        subprocess.run(["ip", *command.split()], check=True)


def project(volume, directory, group):
    """Writes a Secret or a ConfigMap as links into a hidden directory."""
    source = volume.get("secret") or volume["configMap"]
    if "secret" in volume:
        found = get("secret", source["secretName"])
        assert found or source.get("optional"), f"the Secret {source['secretName']} is missing"
        files = {name: base64.b64decode(data) for name, data in found.get("data", {}).items()}
    else:
        files = {name: text.encode() for name, text in get("configmap", source["name"])["data"].items()}
    if "items" in source:
        files = {item["path"]: files[item["key"]] for item in source["items"]}
    shutil.rmtree(directory, ignore_errors=True)
    (directory / "..data").mkdir(parents=True)
    for name, contents in files.items():
        (directory / "..data" / name).write_bytes(contents)
        (directory / "..data" / name).chmod(source["defaultMode"] | 0o440)
        os.chown(directory / "..data" / name, 0, group)
        (directory / name).symlink_to(f"..data/{name}")


def claim(directory, group):
    """Provides a volume, and gives all of it to the pod's group."""
    (directory / "lost+found").mkdir(parents=True, exist_ok=True)
    for path in [directory, *directory.rglob("*")]:
        os.chown(path, -1, group)
        path.chmod(path.stat().st_mode | (0o2770 if path.is_dir() else 0o660))


def command(template, number, claims=()):
    """Prepares a pod, and returns the command that runs its container."""
    spec, directory = template["spec"], WORK / str(number)
    [first], security = spec["containers"], spec["securityContext"]
    volumes = spec["volumes"] + [{"name": it, "persistentVolumeClaim": {"claimName": it}} for it in claims]
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "check"}, "spec": spec | {"volumes": volumes}}
    kubectl("create", "--dry-run=server", "--validate=strict", "-f", "-", input=json.dumps(pod).encode())
    assert first["securityContext"]["readOnlyRootFilesystem"]

    for volume in spec["volumes"]:
        project(volume, directory / volume["name"], security["fsGroup"])
    for name in claims:
        claim(directory / name, security["fsGroup"])
    variables = {}

    def expand(text):
        return re.sub(r"\$\((\w+)\)", lambda found: variables[found[1]], text)

    for it in first["env"]:
        # The only field that the chart asks for is the pod's index.
        variables[it["name"]] = expand(it.get("value", str(number)))
    mounts = [(WORK / "hosts", "/etc/hosts", True)]
    for it in first["volumeMounts"]:
        source = directory / it["name"] / expand(it.get("subPath") or it.get("subPathExpr", ""))
        mounts.append((source.resolve(), it["mountPath"], it.get("readOnly", False)))
    # A name resolves for a pod that is not ready only if the headless Service says so.
    service = get("statefulset", "conclave")["spec"]["serviceName"]
    assert get("service", service)["spec"]["publishNotReadyAddresses"]
    (WORK / "hosts").write_text("".join(f"{address(n)} conclave-{n}.{service}.kms.svc\n" for n in range(1, 10)))
    if not (WORK / "image").exists():
        container.unpack(next(Path("/run/manual/packages").glob("*.oci.tar")), WORK / "image")
    connect(number)
    user = f"{security['runAsUser']}:{security['runAsGroup']}"
    run = container.command(WORK / "image", list(map(expand, first["args"])), mounts, variables, user)
    return ["nsenter", f"--net=/run/netns/pod{number}", *run]


def start(number):
    """Starts a node's pod, after killing the earlier one."""
    spec, pid = get("statefulset", "conclave")["spec"], WORK / f"{number}.pid"
    assert 0 <= number - spec["ordinals"]["start"] < spec["replicas"]
    if pid.exists():
        os.kill(int(pid.read_text()), signal.SIGKILL)
    run = command(spec["template"], number, [it["metadata"]["name"] for it in spec["volumeClaimTemplates"]])
    with open(WORK / f"{number}.log", "a") as log:
        pid.write_text(str(subprocess.Popen(run, stdin=subprocess.DEVNULL, stdout=log, stderr=log).pid))


def probe(number):
    """Prints the status that each probe gets. Like a kubelet, it does not verify the certificate."""
    [first] = get("statefulset", "conclave")["spec"]["template"]["spec"]["containers"]
    ports, results = {it["name"]: it["containerPort"] for it in first["ports"]}, []
    print((WORK / f"{number}.log").read_text()[-1000:])
    for name in "startupProbe", "livenessProbe", "readinessProbe":
        request = first[name]["httpGet"]
        assert request["scheme"] == "HTTPS"
        tls, timeout = ssl._create_unverified_context(), first[name]["timeoutSeconds"]
        connection = HTTPSConnection(address(number), ports[request["port"]], timeout=timeout, context=tls)
        connection.request("GET", request["path"])
        results.append(f"{name} {connection.getresponse().status}")
    print(*results)


def forward(number):
    """Forwards the local port 7400 to a pod."""

    def copy(source, target):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                target.sendall(data)
            target.shutdown(socket.SHUT_WR)

    listener = socket.create_server(("127.0.0.1", 7400))
    while True:
        pair = listener.accept()[0], socket.create_connection((address(number), 7400))
        for ends in pair, pair[::-1]:
            threading.Thread(target=copy, args=ends, daemon=True).start()


def job():
    [only] = get("jobs")["items"]
    subprocess.run(command(only["spec"]["template"], JOB), check=True)


if __name__ == "__main__":
    {"start": start, "probe": probe, "forward": forward, "job": job}[sys.argv[1]](*map(int, sys.argv[2:]))
