# Scrapes three Reckoner nodes, which always requires a token. First create the token file and the CA certificate file:
#   reckoner token create prometheus --role auditor --lifetime never > reckoner.token
#   reckoner authority > reckoner-ca.pem
rule_files: [alerts.yml]
scrape_configs:
  - job_name: reckoner
    scrape_interval: 10s
    scheme: https
    tls_config: { ca_file: reckoner-ca.pem }
    authorization: { credentials_file: reckoner.token }
    static_configs:
      - targets: ["10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400"]
