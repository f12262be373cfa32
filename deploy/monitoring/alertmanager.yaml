# An Alertmanager configuration for roomfence's alerts (docs/install-options.md, "Monitoring"). Replace the example addresses.
route:
  receiver: nobody
  routes:
    # One message for each incident.
    - matchers: ['alertname =~ "Roomfence.*"']
      group_by: [cluster]
      receiver: on-call
    # Watchdog is an alert that always fires (`expr: vector(1)`). kube-prometheus includes it.
    - matchers: ['alertname = "Watchdog"']
      group_interval: 1m
      repeat_interval: 1m
      receiver: heartbeat
receivers:
  - name: nobody
  - name: on-call
    email_configs:
      - { to: on-call@example.com, from: alerts@example.com, smarthost: 'mail.example.com:587', send_resolved: true }
  - name: heartbeat
    webhook_configs:
      - { url: 'https://monitor.example.com/ping', send_resolved: false }
