# Scrapes a secure cluster. Put ca.pem, prometheus-alerts.yaml and a token with the monitor role next to this file:
#   flotilla token create prometheus --role monitor > monitor.token
rule_files: [prometheus-alerts.yaml]
# alerting:
#   alertmanagers: [{ static_configs: [{ targets: ['alertmanager.example.com:9093'] }] }]
scrape_configs:
  - job_name: flotilla
    scrape_interval: 15s
    scheme: https
    # If the targets are not the hosts given to `flotilla init`, as with pods, add a server_name from its --alt-names.
    tls_config: { ca_file: ca.pem }
    authorization: { credentials_file: monitor.token }
    static_configs:
      # List every node, with the hosts given to `flotilla init`, which the certificates name. Or copy the list that
      # `init` writes, and replace static_configs by: file_sd_configs: [{ files: [prometheus-targets.json] }]
      - targets: ['n1.example.com:7001', 'n2.example.com:7001', 'n3.example.com:7001']
