"""Stands in for the Prometheus operator: writes a configuration from the PodMonitor and the PrometheusRule `conclave`.

Usage, in a sandbox of tests/manual: prometheus_operator.py DIRECTORY
"""

import base64
import json
import re
import subprocess
import sys
from pathlib import Path


def get(*arguments):
    return json.loads(subprocess.check_output(["kubectl", "-n", "kms", "get", *arguments, "-o", "json"]))


def snake_case(name):
    return re.sub("[A-Z]", lambda found: f"_{found[0].lower()}", name)


def targets(selector, port_name):
    """Finds the pods' ports. Debian's Prometheus is built without the service discovery for Kubernetes."""
    for pod in get("pods", "-l", ",".join(f"{name}={value}" for name, value in selector.items()))["items"]:
        ports = [port for it in pod["spec"]["containers"] for port in it.get("ports", [])]
        addresses = [f"{pod['status']['podIP']}:{it['containerPort']}" for it in ports if it["name"] == port_name]
        yield {"targets": addresses, "labels": {"__meta_kubernetes_pod_name": pod["metadata"]["name"]}}


def main(directory):
    def file_of(reference):
        path = directory / reference["key"]
        path.write_bytes(base64.b64decode(get("secret", reference["name"])["data"][reference["key"]]))
        return str(path)

    directory.mkdir()
    monitor = get("podmonitor", "conclave")["spec"]
    [endpoint] = monitor["podMetricsEndpoints"]
    tls = endpoint["tlsConfig"]
    relabelings = [{snake_case(name): value for name, value in it.items()} for it in endpoint["relabelings"]]
    job = {
        "job_name": "podMonitor/kms/conclave/0",
        "scheme": endpoint["scheme"],
        "static_configs": list(targets(monitor["selector"]["matchLabels"], endpoint["port"])),
        "tls_config": {
            "server_name": tls["serverName"],
            "ca_file": file_of(tls["ca"]["secret"]),
            "cert_file": file_of(tls["cert"]["secret"]),
            "key_file": file_of(tls["keySecret"]),
        },
        "relabel_configs": relabelings,
    }
    intervals = {"scrape_interval": "2s", "evaluation_interval": "2s"}
    configuration = {"global": intervals, "rule_files": ["rules.yml"], "scrape_configs": [job]}
    (directory / "rules.yml").write_text(json.dumps(get("prometheusrule", "conclave")["spec"]))
    (directory / "prometheus.yml").write_text(json.dumps(configuration))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
