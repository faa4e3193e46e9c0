# shellcheck shell=bash
# Hidden steps of docs/operations/monitoring.md.

# Creates the user that the prometheus package provides, and the files that the substitute for apt-get leaves out.
prepare-packages() {
    id prometheus || systemd-sysusers --inline 'u prometheus -'
    dpkg-deb --fsys-tarfile target/dist/conclave_*.deb | tar --extract --directory / ./usr/share/conclave/prometheus
}

# Restarts a node with the new setting. Prometheus must get its metrics, with the shipped configuration, while it is sealed.
check-scrape() {
    local pid
    on kms-1 systemctl restart conclave
    sed 's/^scrape_configs:/global: {scrape_interval: 1s}\n&/' /usr/share/conclave/prometheus/prometheus.yml \
        >/etc/prometheus/prometheus.yml
    prometheus --config.file /etc/prometheus/prometheus.yml --storage.tsdb.path /tmp/prometheus \
        --web.listen-address 127.0.0.1:9090 >/tmp/prometheus.log 2>&1 &
    pid=$!
    wait-prints 'kms-1.* => 1 ' promtool query instant http://127.0.0.1:9090 'conclave_sealed{job="conclave"}'
    kill $pid
}
