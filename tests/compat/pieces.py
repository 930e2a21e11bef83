"""Divides the suites that take too long for one CI run into pieces.

A piece is a comparison with its own list in known/. A suite consists of its pieces and nothing else, so no test is left out.
"""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable

# The members of each piece: Django's test applications that use the database, applications, or programs in toolbox/.
PIECES = {
    "django": {
        "django-migrations": "migrate_signals migrations migrations2",
        "django-schema": """backends cache constraints db_typecasts db_utils indexes inspectdb introspection
            model_indexes model_options schema select_for_update transaction_hooks transactions unmanaged_models""",
        "django-queries": """aggregation aggregation_regress annotations custom_lookups dates datetimes db_functions
            defer defer_regress distinct_on_fields expressions expressions_case expressions_window extra_regress
            filtered_relation get_earliest_or_latest get_object_or_404 known_related_objects lookup null_fk
            null_fk_ordering null_queries or_lookups ordering pagination prefetch_related queries queryset_pickle
            raw_query reverse_lookup select_related select_related_onetoone select_related_regress string_lookup
            timezones xor_lookups""",
        "django-models": """base basic bulk_create composite_pk contenttypes_tests custom_columns custom_managers
            custom_methods custom_pk datatypes delete delete_regress empty field_defaults field_subclassing fixtures
            fixtures_regress force_insert_update foreign_object generic_relations generic_relations_regress
            get_or_create m2m_and_m2o m2m_intermediary m2m_multiple m2m_recursive m2m_regress m2m_signals m2m_through
            m2m_through_regress m2o_recursive many_to_many many_to_one many_to_one_null max_lengths model_fields
            model_forms model_formsets model_inheritance model_inheritance_regress model_regress multiple_database
            mutually_referential nested_foreign_keys one_to_one order_with_respect_to properties proxy_models
            reserved_names save_delete_hooks serializers sessions_tests sites_tests swappable_models update
            update_only_fields validation""",
    },
    "applications": {
        "applications-java": "Hibernate Migrations Flowable Keycloak",
        "applications-cms": "WordPress Ghost Directus",
    },
    "tools": {
        "tools-web": "phpmyadmin adminer exporter",
        "tools-cli": "rails drizzle percona dumper prompt models crawler",
    },
}
SUITE_OF_PIECE = {piece: suite for suite, pieces in PIECES.items() for piece in pieces}


def suite_of(comparison: str) -> str:
    """Returns a piece's suite, and any other comparison unchanged."""
    return SUITE_OF_PIECE.get(comparison, comparison)


def expand(comparisons: Iterable[str]) -> list[str]:
    """Replaces each divided suite by its pieces."""
    return list(dict.fromkeys(piece for comparison in comparisons for piece in PIECES.get(comparison, [comparison])))


def selection(comparison: str) -> list[str]:
    """Returns the members of a piece or of a divided suite. Other comparisons have none."""
    pieces = PIECES.get(suite_of(comparison), {})
    return [member for piece in expand([comparison]) for member in pieces.get(piece, "").split()]
