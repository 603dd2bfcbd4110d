# Alerts for Prometheus. Name this file under `rule_files`. Each `runbook` is a section of Septa's manual.
groups:
  - name: septa
    rules:
      # The second part selects the targets that are Septa nodes, whatever their job is called.
      - alert: SeptaNodeDown
        expr: up == 0 and on (job, instance) last_over_time(septa_connections[1d])
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped."
          runbook: docs/cli/runbook.md#the-node-is-unhealthy

      - alert: SeptaUnhealthy
        expr: septa_healthy == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "A listener, the storage or a task of {{ $labels.instance }} has failed."
          runbook: docs/cli/runbook.md#the-node-is-unhealthy

      - alert: SeptaBookDamaged
        expr: septa_storage_damaged > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} could not read all of its address book, and may have lost bans."
          runbook: docs/cli/runbook.md#the-node-is-unhealthy

      # Raise the threshold if your certificates last for months. Those of six days are renewed with two days left.
      - alert: SeptaCertificateExpires
        expr: septa_certificate_expires_in_seconds < 86400
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The certificate of {{ $labels.instance }} is not valid, or expires within a day."
          runbook: docs/cli/runbook.md#the-certificate-expires

      - alert: SeptaClusterProblem
        expr: septa_cluster_problems > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} reports a problem of its cluster."
          runbook: docs/cli/runbook.md#the-cluster-has-a-problem

      # These labels must tell your clusters apart. Labels that your targets lack do no harm.
      - alert: SeptaClusterSplit
        expr: min by (job, namespace, app) (septa_members) < count by (job, namespace, app) (septa_members)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Some instances of {{ $labels.job }} do not see all the others."
          runbook: docs/cli/runbook.md#the-cluster-has-a-problem

      - alert: SeptaMembersLost
        expr: increase(septa_members_lost_total[15m]) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has lost a member that crashed, or was killed before it had left."
          runbook: docs/cli/runbook.md#the-cluster-has-a-problem

      - alert: SeptaSnapshotsFail
        expr: rate(septa_snapshots_failures_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot load or save snapshots, so a full stop would lose changes."
          runbook: docs/cli/runbook.md#the-cluster-has-a-problem

      - alert: SeptaEventLoopLags
        expr: septa_event_loop_lag_seconds > 0.25
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The event loop of {{ $labels.instance }} is {{ $value | humanizeDuration }} late."
          runbook: docs/cli/runbook.md#the-event-loop-lags

      # A busy node is trimmed at 900 of its 1,024 connections, which is below this share.
      - alert: SeptaLimitNear
        expr: septa_limit_used / septa_limit_max >= 0.9
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of {{ $labels.limit }}."
          runbook: docs/cli/runbook.md#a-limit-is-near

      # Members keep asking their seeds, so some of their dials fail in a healthy cluster. They report problems instead.
      - alert: SeptaDialsFail
        expr: >-
          increase(septa_dials_failed_total[15m]) > 2 and increase(septa_dials_succeeded_total[15m]) == 0
          unless septa_members
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "All dials of {{ $labels.instance }} fail."
          runbook: docs/cli/runbook.md#dials-fail

      # Any stranger can fail a handshake. The other reasons are part of a network's normal life.
      - alert: SeptaDecryptionFails
        expr: rate(septa_connections_ended_total{phase="open",reason="decryption_failed"}[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Connections of {{ $labels.instance }} end because their bytes were altered on the way."
          runbook: docs/cli/runbook.md#dials-fail

      # A refusal by the peer's application is a response, and does not count.
      - alert: SeptaRequestsFail
        expr: >-
          sum without (outcome) (rate(septa_requests_total{outcome!~"ok|cancelled|refused"}[5m]))
          / sum without (outcome) (rate(septa_requests_total[5m])) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests {{ $labels.protocol }} of {{ $labels.instance }} fail."
          runbook: docs/cli/runbook.md#requests-fail-or-are-slow

      - alert: SeptaRequestsSlow
        expr: histogram_quantile(0.99, rate(septa_request_seconds_bucket[5m])) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "One in 100 requests {{ $labels.protocol }} of {{ $labels.instance }} takes over a second."
          runbook: docs/cli/runbook.md#requests-fail-or-are-slow

      - alert: SeptaCacheCallsFail
        expr: rate(septa_cache_failures_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Cache calls of {{ $labels.instance }} fail with {{ $labels.code }}."
          runbook: docs/cli/runbook.md#requests-fail-or-are-slow

      - alert: SeptaRequestFlood
        expr: rate(septa_requests_limited_total{reason=~"peer_rate|total_rate"}[5m]) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} refuses requests {{ $labels.protocol }} that exceed its {{ $labels.reason }}."
          runbook: docs/cli/runbook.md#a-peer-floods-the-node

      - alert: SeptaChannelDrops
        expr: rate(septa_channel_dropped_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} drops messages of {{ $labels.channel }}: {{ $labels.reason }}."
          runbook: docs/cli/runbook.md#messages-are-dropped

      - alert: SeptaTopicDrops
        expr: rate(septa_topic_dropped_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} drops messages of {{ $labels.topic }}: {{ $labels.reason }}."
          runbook: docs/cli/runbook.md#messages-are-dropped

      - alert: SeptaClusterTopicDrops
        expr: rate(septa_cluster_topic_messages_total{outcome=~"missed|unread"}[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} loses messages of its cluster's topics: {{ $labels.outcome }}."
          runbook: docs/cli/runbook.md#messages-are-dropped

      - alert: SeptaEventsLost
        expr: rate(septa_lost_events_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The application of {{ $labels.instance }} does not take the events of its node in time."
          runbook: docs/cli/runbook.md#messages-are-dropped

      # A popular key is found without its further providers.
      - alert: SeptaDhtStoreFull
        expr: rate(septa_dht_records_dropped_total{reason!="key_full"}[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} drops records of {{ $labels.protocol }}: {{ $labels.reason }}."
          runbook: docs/cli/runbook.md#a-limit-is-near

      # Peers that the relay is told not to serve do not count.
      - alert: SeptaRelayFull
        expr: >-
          rate(septa_relay_reservations_total{outcome="full"}[5m]) > 0
          or rate(septa_relay_circuits_total{outcome="full"}[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The relay {{ $labels.instance }} refuses peers because of its limits."
          runbook: docs/cli/runbook.md#the-relay-refuses-peers

# These metrics count a loss or a failure, and have no alert of their own:
#
# septa_panicked_tasks_total, septa_storage_failing: they make the node unhealthy.
# septa_connections_failed_total, septa_connections_refused_total: any stranger raises them, and so does a healthy cluster.
# septa_connections_trimmed_total, septa_pending_evicted_total, septa_book_evictions_total: a busy node makes room by design.
# septa_cache_evictions_total: a full cache is the normal state. Watch the hit ratio.
# septa_gossip_messages_total: the drops of the topics that the node has joined raise SeptaTopicDrops.
# septa_requests_served_total: a refusal is a decision of the application.
# septa_requests_shed_total: the caller gets the failure, and can ask another server.
# septa_dht_lookups_total, septa_content_fetches_total: the caller gets the failure, and what is not there cannot be found.
