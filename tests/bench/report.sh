#!/usr/bin/env bash
# usage: tests/bench/report.sh REPORT...
# Runs the benchmark of each report tests/bench/REPORT.md, with the options of its published figures.
set -euo pipefail
cd "$(dirname "$0")/../.."

updates=oltp_update_index,oltp_write_only,oltp_read_write
for report; do
  output=(--output "tests/bench/$report.md")
  case $report in
    results) tests/bench/run.sh ;;
    results-8 | results-64)
      tests/bench/run.sh --threads "${report#*-}" --seconds 3 --rounds 6 --subjects multi,multi-small,sync \
        --tests "$updates,${updates//,/:uniform,}:uniform,oltp_insert" "${output[@]}"
      ;;
    writers)
      tests/bench/run.sh --threads 16 --seconds 5 --subjects multi,multi-2,multi-4,multi-8,multi-16 \
        --tests oltp_update_index,oltp_insert "${output[@]}"
      ;;
    binary-log) tests/bench/options.sh --subjects binlog "${output[@]}" ;;
    analytics | commit-cost | database-reset | everyday | failover | footprint | real-suites | replication) "tests/bench/$report.sh" ;;
    *)
      echo "there is no report \"$report\"; use one of: $(basename --suffix .md tests/bench/*.md | xargs)" >&2
      exit 2
      ;;
  esac
done
