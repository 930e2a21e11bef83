import json

from fixtures.kubernetes.kubectl import kubectl


def repeat_rules(schema, times):
    match schema:
        case list():
            return [repeat_rules(item, times) for item in schema]
        case {"rule": rule}:
            return {**schema, "rule": " && ".join([f"({rule})"] * times)}
        case dict():
            return {name: repeat_rules(value, times) for name, value in schema.items()}
        case _:
            return schema


def test_validation_rules_use_a_quarter_of_their_cost_budget_at_most():
    # The API server's estimates differ a little between versions.
    definition = kubectl.get("customresourcedefinition", "auroraclusters.borealis.dev")
    definition["spec"] = {**repeat_rules(definition["spec"], 4), "group": "room.borealis.dev"}
    definition["metadata"] = {"name": "auroraclusters.room.borealis.dev"}
    assert "created" in kubectl("create", "--dry-run=server", "-f", "-", stdin=json.dumps(definition))
