"""Runs Datadog's OpenMetrics check with a configuration file, and prints the metrics as JSON.

Usage: check.py FILE HOST:PORT USER PASSWORD

Outside the Datadog Agent, the check submits to an aggregator in memory and contacts only the node.
"""

import json
import sys
from pathlib import Path

import yaml
from datadog_checks.base import OpenMetricsBaseCheckV2
from datadog_checks.base.stubs import aggregator

file, address, user, password = sys.argv[1:]
instance = yaml.safe_load(Path(file).read_text())["instances"][0]
instance["openmetrics_endpoint"] = instance["openmetrics_endpoint"].replace("localhost:8161", address)
instance.update(username=user, password=password)
error = OpenMetricsBaseCheckV2("openmetrics", {}, [instance]).run()
if error:
    sys.exit(error)
metrics = {
    name: [{"rate": m.type == aggregator.RATE, "value": m.value, "tags": m.tags} for m in aggregator.metrics(name)]
    for name in aggregator.metric_names
}
json.dump(metrics, sys.stdout)
