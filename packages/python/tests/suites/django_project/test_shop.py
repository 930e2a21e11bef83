from typing import TYPE_CHECKING

import pytest
from django.db import OperationalError, connection, transaction
from django.test import TestCase, TransactionTestCase
from shop.models import Product

if TYPE_CHECKING:
    from borealis_db import Borealis


def names(alias: str = "default") -> list[str]:
    return list(Product.objects.using(alias).order_by("id").values_list("name", flat=True))


class TestRollback(TestCase):  # type: ignore[misc]
    @classmethod
    def setUpTestData(cls) -> None:
        Product.objects.create(name="class")

    def test_data_of_the_class(self) -> None:
        Product.objects.create(name="test")
        assert names() == ["seed", "class", "test"]

    test_again = test_data_of_the_class


class TestCommit(TransactionTestCase):  # type: ignore[misc]
    def test_data_of_the_migration(self) -> None:
        assert Product.objects.create(name="test").id == 2
        assert names() == ["seed", "test"]

    test_again = test_data_of_the_migration


class TestReplica(TransactionTestCase):  # type: ignore[misc]
    databases = frozenset({"default", "replica"})

    def setUp(self) -> None:
        Product.objects.create(name="fixture")

    def test_it_has_the_fixture_but_not_the_write(self) -> None:
        Product.objects.create(name="test")
        assert names("replica") == ["seed", "fixture"]


@pytest.mark.django_db
def test_rollback() -> None:
    Product.objects.create(name="test")
    assert names() == ["seed", "test"]


@pytest.mark.django_db(transaction=True, databases=["default", "replica"])
def test_the_replica_is_stale_without_the_fixture() -> None:
    Product.objects.create(name="test")
    assert names("replica") == ["seed"]


def test_conflict(borealis: Borealis) -> None:
    borealis.cause_conflict()
    with pytest.raises(OperationalError, match="1213"), transaction.atomic():
        Product.objects.create(name="test")
    assert names() == ["seed"]


@pytest.mark.django_db(transaction=True)
def test_failover(borealis: Borealis) -> None:
    Product.objects.create(name="test")
    borealis.fail_over()
    with pytest.raises(OperationalError):
        names()
    connection.close()
    assert names() == ["seed", "test"]


def test_lost_reply(borealis: Borealis) -> None:
    borealis.lose_commit_reply(table="shop_product")
    with pytest.raises(OperationalError, match="2013"):
        Product.objects.create(name="test")
