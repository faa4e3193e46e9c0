"""Stands in for a kubelet in a sandbox of tests/manual: runs the pods of the namespace `kms` from the image.

Real controllers create the pods. Each gets its own network, its name, and volumes with the owners and modes that a
kubelet would set. Usage: `kubelet.py run`, `kubelet.py forward`, or `kubelet.py` with the arguments of kubectl's
`logs`, `exec` or `attach`.
"""

import base64
import contextlib
import itertools
import json
import os
import re
import shutil
import socket
import ssl
import subprocess
import sys
import threading
import time
from http.client import HTTPException, HTTPSConnection
from pathlib import Path

import container
from api_server import ApiServer

WORK = Path("/tmp/pods")
API = "/api/v1/namespaces/kms"
SERVER = ApiServer("/tmp/kubernetes")
JOB_NUMBERS = itertools.count(100)
RESTART_DELAY_S = 1


def objects(kind):
    return {it["metadata"]["name"]: it for it in json.loads(SERVER.send("GET", f"{API}/{kind}")[1])["items"]}


def address(number):
    return f"192.0.2.{number}"


def connect(number):
    """Creates the pod's network namespace."""
    if not Path(f"/run/netns/pod{number}").exists():
        inside = [f"address add {address(number)}/24 dev eth0", "link set dev eth0 up", "link set dev lo up"]
        ip(f"netns add pod{number}")
        ip(f"link add name pod{number} master pods up type veth peer name eth0 netns pod{number}")
        for command in inside:
            ip(f"-n pod{number} {command}")


def ip(command):
    subprocess.run(["ip", *command.split()], check=True)


def project(files, directory, mode, group):
    """Writes a Secret or a ConfigMap as Kubernetes does: as links through `..data`, which is swapped in one step."""
    version = directory / f"..{time.time_ns()}"
    version.mkdir(parents=True)
    for name, contents in files.items():
        (version / name).write_bytes(contents)
        (version / name).chmod(mode | 0o440)
        os.chown(version / name, 0, group)
    (directory / "..next").symlink_to(version.name)
    (directory / "..next").replace(directory / "..data")
    for path in directory.iterdir():
        if not path.is_symlink() and path != version:
            shutil.rmtree(path)
        elif not path.exists():
            path.unlink()
    for name in files:
        if not (directory / name).exists():
            (directory / name).symlink_to(f"..data/{name}")


def give_to_group(directory, group):
    """Provides a volume, and gives all of it to the pod's group."""
    directory.mkdir(parents=True, exist_ok=True)
    for path in [directory, *directory.rglob("*")]:
        os.chown(path, -1, group)
        path.chmod(path.stat().st_mode | (0o2770 if path.is_dir() else 0o660))


class Pod:
    """The processes and volumes of one pod. `WORK/NAME` is a link to its directory."""

    def __init__(self, pod):
        self.name, self.spec, self.labels = pod["metadata"]["name"], pod["spec"], pod["metadata"]["labels"]
        self.number = int(self.labels.get("apps.kubernetes.io/pod-index") or next(JOB_NUMBERS))
        self.directory, self.group = WORK / pod["metadata"]["uid"], self.spec["securityContext"]["fsGroup"]
        self.volumes, self.projected, self.processes, self.started_at = {}, {}, {}, {}
        self.tokens = {}
        self.directory.mkdir()
        link = WORK / self.labels.get("job-name", self.name)
        link.unlink(missing_ok=True)
        link.symlink_to(self.directory)
        connect(self.number)

    def mount(self, found):
        """Creates or refreshes the volumes. Returns whether the pod has all of them."""
        for volume in self.spec["volumes"]:
            name, directory = volume["name"], self.directory / volume["name"]
            if source := volume.get("secret") or volume.get("configMap") or volume.get("projected"):
                files = self.files(volume, source, found)
                if files is not None and files != self.projected.get(name):
                    project(files, directory, source["defaultMode"], self.group)
                    self.projected[name], self.volumes[name] = files, directory
            elif name not in self.volumes:
                if "emptyDir" not in volume:
                    claim = found["persistentvolumeclaims"].get(volume["persistentVolumeClaim"]["claimName"])
                    if not claim or "deletionTimestamp" in claim["metadata"]:
                        continue
                    directory = WORK / claim["metadata"]["uid"]
                    (directory / "lost+found").mkdir(parents=True, exist_ok=True)
                give_to_group(directory, self.group)
                self.volumes[name] = directory
        return len(self.volumes) == len(self.spec["volumes"])

    def token(self, source):
        """Returns a token of the pod's service account. No test runs long enough to need a second one."""
        if source["audience"] not in self.tokens:
            spec = {"audiences": [source["audience"]], "expirationSeconds": source["expirationSeconds"]}
            path = f"{API}/serviceaccounts/{self.spec['serviceAccountName']}/token"
            self.tokens[source["audience"]] = json.loads(SERVER.send("POST", path, {"spec": spec})[1])["status"]
        return self.tokens[source["audience"]]["token"].encode()

    def files(self, volume, source, found):
        if "projected" in volume:
            parts = [self.files(part, *part.values(), found) for part in source["sources"]]
            return None if None in parts else {name: data for part in parts for name, data in part.items()}
        if "serviceAccountToken" in volume:
            return {source["path"]: self.token(source)}
        if "configMap" in volume:
            return {name: text.encode() for name, text in found["configmaps"][source["name"]]["data"].items()}
        if not (secret := found["secrets"].get(source.get("secretName") or source["name"])):
            return {} if source.get("optional") else None
        files = {name: base64.b64decode(data) for name, data in secret["data"].items()}
        return {it["path"]: files[it["key"]] for it in source["items"]} if "items" in source else files

    def start(self, spec):
        assert spec["securityContext"]["readOnlyRootFilesystem"]
        name, security, variables = spec["name"], self.spec["securityContext"], {}

        def expand(text):
            return re.sub(r"\$\((\w+)\)", lambda found: variables[found[1]], text)

        for it in spec.get("env", []):
            # The only field that the chart asks for is the pod's index.
            variables[it["name"]] = expand(it.get("value", str(self.number)))
        mounts = [(str(WORK / "hosts"), "/etc/hosts", True)]
        for it in spec["volumeMounts"]:
            source = self.volumes[it["name"]] / expand(it.get("subPath") or it.get("subPathExpr", ""))
            mounts.append((str(source.resolve()), it["mountPath"], it.get("readOnly", False)))
        settings = [self.number, mounts, variables, f"{security['runAsUser']}:{security['runAsGroup']}"]
        (self.directory / f"{name}.json").write_text(json.dumps(settings))
        run = command(list(map(expand, spec["args"])), *settings)
        if spec.get("stdin"):
            assert spec["stdinOnce"], "without stdinOnce, the container would never see the end of its input"
            os.mkfifo(self.directory / f"{name}.stdin")
            run = ["sh", "-c", 'exec "$@" <"$0"', self.directory / f"{name}.stdin", *run]
        with open(self.directory / f"{name}.log", "a") as log:
            self.processes[name] = subprocess.Popen(run, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        (self.directory / f"{name}.pid").write_text(str(self.processes[name].pid))
        self.started_at[name] = time.monotonic()

    def exit_code(self, spec):
        """Starts or restarts a container as the pod's policy says. Returns its exit code once that is final."""
        if process := self.processes.get(spec["name"]):
            code, policy = process.poll(), self.spec["restartPolicy"]
            is_done = code == 0 and (policy != "Always" or spec not in self.spec["containers"])
            if code is None or is_done or policy == "Never":
                return code
            if time.monotonic() < self.started_at[spec["name"]] + RESTART_DELAY_S:
                return None
        self.start(spec)
        return None

    def run(self):
        """Runs the init containers in turn, and then the others. Returns the pod's phase."""
        for spec in self.spec.get("initContainers", []):
            if (code := self.exit_code(spec)) != 0:
                return "Pending" if code is None else "Failed"
        codes = [self.exit_code(spec) for spec in self.spec["containers"]]
        return "Running" if None in codes else "Failed" if any(codes) else "Succeeded"

    def probe(self):
        """Returns the status that each probe gets. Like a kubelet, it does not verify the certificate."""
        spec, results = self.spec["containers"][0], {}
        ports = {it["name"]: it["containerPort"] for it in spec.get("ports", [])}
        for name in filter(spec.__contains__, ["startupProbe", "livenessProbe", "readinessProbe"]):
            request, options = spec[name]["httpGet"], {"context": ssl._create_unverified_context()}
            assert request["scheme"] == "HTTPS"
            options["timeout"] = spec[name]["timeoutSeconds"]
            connection = HTTPSConnection(address(self.number), ports[request["port"]], **options)
            with contextlib.suppress(OSError, HTTPException), contextlib.closing(connection):
                connection.request("GET", request["path"])
                results[name] = connection.getresponse().status
        (self.directory / "probes").write_text(" ".join(f"{name} {status}" for name, status in results.items()))
        return results

    def stop(self):
        """Asks the containers to stop, and returns whether they have."""
        running = [it for it in self.processes.values() if it.poll() is None]
        if self.started_at:
            self.started_at.clear()
            for process in running:
                process.terminate()
        return not running

    def sync(self, pod, found):
        path = f"{API}/pods/{self.name}"
        if "deletionTimestamp" in pod["metadata"]:
            if self.stop():
                options = {"gracePeriodSeconds": 0, "preconditions": {"uid": pod["metadata"]["uid"]}}
                SERVER.send("DELETE", path, options)
        elif not self.mount(found):
            return
        elif "nodeName" not in pod["spec"]:
            SERVER.send("POST", f"{path}/binding", {"metadata": {"name": self.name}, "target": {"name": "machine"}})
        else:
            phase = self.run()
            is_running = phase == "Running" and all(
                self.processes[it["name"]].poll() is None for it in self.spec["containers"]
            )
            ready = {"type": "Ready", "status": str(is_running and self.probe().get("readinessProbe") == 200)}
            before = [it["status"] for it in pod["status"].get("conditions", []) if it["type"] == "Ready"]
            if (pod["status"]["phase"], before) != (phase, [ready["status"]]):
                pod["status"] |= {"phase": phase, "conditions": [ready], "podIP": address(self.number)}
                SERVER.send("PUT", f"{path}/status", pod)


def command(arguments, number, mounts, variables, user):
    run = container.command(WORK / "image", arguments, mounts, variables, user)
    return ["nsenter", f"--net=/run/netns/pod{number}", *run]


def run():
    WORK.mkdir()
    SERVER.start_controllers()
    SERVER.define_prometheus_kinds()
    container.unpack(next(Path("/run/manual/packages").glob("*.oci.tar")), WORK / "image")
    ip("link add name pods up type bridge")
    ip("address add 192.0.2.254/24 dev pods")
    (WORK / "hosts").write_text("".join(f"{address(n)} conclave-{n}.conclave-nodes.kms.svc\n" for n in range(1, 10)))
    print("running", flush=True)
    pods = {}
    while True:
        listed = {it["metadata"]["uid"]: it for it in objects("pods").values()}
        found = {kind: objects(kind) for kind in ("secrets", "configmaps", "persistentvolumeclaims", "services")}
        for uid in pods.keys() - listed.keys():
            pods.pop(uid).stop()
        for uid, pod in listed.items():
            # A name resolves for a pod that is not ready only if the headless Service says so.
            if service := pod["spec"].get("subdomain"):
                assert found["services"][service]["spec"]["publishNotReadyAddresses"]
            pods[uid] = pods.get(uid) or Pod(pod)
            pods[uid].sync(pod, found)
        time.sleep(0.5)


def forward():
    """Forwards the local port 7400 to the first pod."""

    def copy(source, target):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_WR)

    listener = socket.create_server(("127.0.0.1", 7400))
    while True:
        client = listener.accept()[0]
        try:
            pair = client, socket.create_connection((address(1), 7400))
        except OSError:
            client.close()
            continue
        for ends in pair, pair[::-1]:
            threading.Thread(target=copy, args=ends, daemon=True).start()


def main(arguments):
    match [word.removeprefix("job/") for word in arguments]:
        case ["run"]:
            run()
        case ["forward"]:
            forward()
        case ["logs", pod]:
            print((WORK / pod / "conclave.log").read_text())
        case ["logs", pod, "-c", name]:
            print((WORK / pod / f"{name}.log").read_text())
        case ["exec", pod, "--", "conclave", *words]:
            run_in_pod = command(words, *json.loads((WORK / pod / "conclave.json").read_text()))
            sys.exit(subprocess.run(run_in_pod, stdin=subprocess.DEVNULL, check=False).returncode)
        case ["attach", "-i", job, "-c", name]:
            # The pipe is removed after its use, so that of an earlier Job is never found.
            pipe = WORK / job / f"{name}.stdin"
            SERVER.wait(f"the container {name} starts", pipe.exists)
            pipe.write_bytes(sys.stdin.buffer.read())
            pipe.unlink()
        case _:
            sys.exit(f"kubelet.py cannot stand in for: {arguments}")


if __name__ == "__main__":
    main(sys.argv[1:])
