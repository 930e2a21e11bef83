from fixtures.commands import fails_with
from fixtures.kubernetes.kubectl import aurora, kubectl
from fixtures.waiting import attempts, eventually


def test_new_password_in_the_secret_applies_without_a_restart(shop):
    pods, old_login = shop.pod_uids(), ("admin", shop.credentials()["password"])
    shop.sql("DO 0", login=old_login)
    kubectl.patch("secret/shop-admin", {"stringData": {"password": "another one"}})
    eventually(20, lambda: shop.sql("DO 0", login=("admin", "another one")))
    for attempt in attempts(5):
        with attempt, fails_with("Access denied"):
            shop.sql("DO 0", login=old_login)
    for attempt in attempts(5):
        with attempt:
            for instance in ("shop-0", "shop-1"):
                aurora("connect", instance, "--", "-Ne", "SELECT 1")
    assert shop.pod_uids() == pods
