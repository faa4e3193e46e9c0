"""Runs Kubernetes' API server and etcd on a loopback address.

As a program, `api_server.py DIRECTORY [ENCRYPTION_CONFIG]` starts or restarts the server, and leaves it running.
"""

import contextlib
import json
import os
import signal
import ssl
import subprocess
import sys
import time
import urllib.error
import urllib.request
from pathlib import Path

TOKEN = "administrator"


class ApiServer:
    def __init__(self, directory, host="127.0.0.1", program="kube-apiserver"):
        self.directory, self.host, self.program = Path(directory), host, program
        self.url, self.etcd, self.processes = f"https://{host}:6443", f"http://{host}:2379", []
        if not self.directory.exists():
            self.set_up()
        tls = ssl.create_default_context(cafile=self.directory / "server.pem")
        self.opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls)
        )

    def set_up(self):
        self.directory.mkdir()
        request = "openssl req -x509 -newkey rsa:2048 -nodes -keyout server.key -out server.pem -subj /CN=test"
        command = [*request.split(), "-addext", f"subjectAltName=IP:{self.host}"]
        subprocess.run(command, cwd=self.directory, check=True, capture_output=True)
        (self.directory / "tokens.csv").write_text(f'{TOKEN},admin,1,"system:masters"\n')
        cluster = {"server": self.url, "certificate-authority": "server.pem"}
        kubeconfig = {
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "test", "user": {"token": TOKEN}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        (self.directory / "kubeconfig").write_text(json.dumps(kubeconfig))
        (self.directory / "kubeconfig").chmod(0o600)
        urls = [f"--listen-client-urls={self.etcd}", f"--advertise-client-urls={self.etcd}"]
        self.spawn("etcd", "etcd", "--data-dir=etcd", *urls, f"--listen-peer-urls=http://{self.host}:2380")

    def spawn(self, name, *command):
        with open(self.directory / f"{name}.log", "a") as log:
            options = {"cwd": self.directory, "env": {"PATH": os.environ["PATH"]}, "stdout": log, "stderr": log}
            self.processes.append(subprocess.Popen(command, stdin=subprocess.DEVNULL, **options))
        (self.directory / f"{name}.pid").write_text(str(self.processes[-1].pid))

    def start(self, encryption_config=None, until="/readyz"):
        """Starts or restarts the server, and waits until the path `until` returns 200."""
        if (pid := self.directory / "server.pid").exists():
            os.kill(int(pid.read_text()), signal.SIGKILL)
            self.wait("the server stops", lambda: self.send("GET", "/livez")[0] == 0)
        flags = f"""etcd-servers={self.etcd} bind-address={self.host} advertise-address={self.host}
            endpoint-reconciler-type=none service-cluster-ip-range=10.0.0.0/24 tls-cert-file=server.pem
            tls-private-key-file=server.key token-auth-file=tokens.csv authorization-mode=RBAC
            service-account-issuer=https://localhost service-account-key-file=server.key
            service-account-signing-key-file=server.key disable-admission-plugins=ServiceAccount""".split()
        flags += [f"encryption-provider-config={Path(encryption_config).resolve()}"] if encryption_config else []
        self.spawn("server", self.program, *(f"--{flag}" for flag in flags))
        self.wait(until, lambda: self.send("GET", until)[0] == 200)

    def start_controllers(self):
        """Starts the controllers that create pods and claims, and that enforce quotas and disruption budgets."""
        program = self.program.replace("kube-apiserver", "kube-controller-manager")
        controllers = "statefulset,job,garbagecollector,resourcequota,disruption,pvc-protection"
        flags = ["kubeconfig=kubeconfig", "leader-elect=false", "secure-port=0", f"controllers={controllers}"]
        self.spawn("controllers", program, *(f"--{flag}" for flag in flags))

    def define_prometheus_kinds(self):
        """Defines PodMonitor and PrometheusRule without a schema: no package has the operator's own definitions."""
        for kind in "PodMonitor", "PrometheusRule":
            plural, group = f"{kind.lower()}s", "monitoring.coreos.com"
            schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
            spec = {"group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": plural}}
            spec["versions"] = [{"name": "v1", "served": True, "storage": True, "schema": schema}]
            definition = {"metadata": {"name": f"{plural}.{group}"}, "spec": spec}
            status, body = self.send("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition)
            assert status == 201, body
            self.wait(kind, lambda path=f"/apis/{group}/v1/{plural}": self.send("GET", path)[0] == 200)

    def wait(self, what, look):
        deadline = time.monotonic() + 120
        while not look():
            assert time.monotonic() < deadline, f"{what}: {(self.directory / 'server.log').read_text()[-3000:]}"
            time.sleep(0.2)

    def send(self, method, path, body=None):
        """Returns the status and the body, or 0 if the server cannot be reached."""
        headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/json"}
        request = urllib.request.Request(self.url + path, body and json.dumps(body).encode(), headers, method=method)
        with contextlib.suppress(OSError):
            try:
                response = self.opener.open(request, timeout=30)
            except urllib.error.HTTPError as error:
                response = error
            return response.status, response.read().decode()
        return 0, ""

    def stop(self):
        for process in self.processes:
            process.kill()
            process.wait()


if __name__ == "__main__":
    ApiServer(sys.argv[1]).start(*sys.argv[2:])
