//! The privileges of `CREATE DATABASE … FROM TEMPLATE` and `RESET DATABASE`. An account can copy only what it could
//! have dumped and loaded.

use std::collections::BTreeSet;

use node_error_codes::ER_UNKNOWN_ERROR;
use node_sql_catalog::plan::{Ddl, Template, TemplateProgram};
use node_sql_parser::identifiers::{canonical_database, check_database_name};
use node_sql_types::accounts::{AccountName, Privileges};
use node_sql_types::error::{SqlError, SqlResult};

use crate::binder::Binder;
use crate::system_tables;

impl Binder<'_> {
    pub(crate) fn bind_copy_database(
        &self,
        name: String,
        template: &str,
        if_not_exists: bool,
    ) -> SqlResult<Ddl> {
        check_database_name(&name)?;
        Ok(Ddl::CopyDatabase { template: self.authorize_template(template, &name)?, name, if_not_exists })
    }

    pub(crate) fn bind_reset_database(&self, name: String, template: Option<String>) -> SqlResult<Ddl> {
        let is_explicit = template.is_some();
        let Some(template) = template.or(self.require_database(&name)?.template) else {
            let text = format!("Database '{name}' cannot be reset, because it was not created FROM TEMPLATE");
            return Err(SqlError::new(ER_UNKNOWN_ERROR, text));
        };
        if template == name {
            return Err(SqlError::new(
                ER_UNKNOWN_ERROR,
                format!("Database '{name}' cannot be its own template"),
            ));
        }
        Ok(Ddl::ResetDatabase { template: self.authorize_template(&template, &name)?, name, is_explicit })
    }

    fn authorize_template(&self, name: &str, copy: &str) -> SqlResult<Template> {
        if system_tables::databases()
            .any(|system| [name, copy].iter().any(|it| canonical_database(it) == system))
        {
            return Err(SqlError::unsupported("a system database as a template or its copy"));
        }
        let principal = self.current_principal()?;
        principal.require_on_database(Privileges::SELECT, name)?;
        self.require_database(name)?;
        let mut programs = BTreeSet::new();
        for table in self.ctx.catalog.all_tables(name)? {
            programs.extend(table.view.iter().map(|view| (TemplateProgram::View, view.definer.clone())));
            programs.extend(table.triggers.iter().map(|it| (TemplateProgram::Trigger, it.definer.clone())));
        }
        for routine in self.ctx.catalog.all_routines(name)? {
            if !principal.privileges.can_see_routine_body(&principal.account, &routine) {
                principal.require_global(Privileges::SELECT.union(Privileges::SHOW_ROUTINE))?;
            }
            programs.insert((TemplateProgram::Routine, routine.definer));
        }
        for (kind, definer) in &programs {
            let (on_template, on_copy) = match kind {
                TemplateProgram::View => (Privileges::SHOW_VIEW, Privileges::CREATE_VIEW),
                TemplateProgram::Trigger => (Privileges::TRIGGER, Privileges::TRIGGER),
                TemplateProgram::Routine => (Privileges::NONE, Privileges::CREATE_ROUTINE),
            };
            principal.require_on_database(on_template, name)?;
            principal.require_on_database(on_copy, copy)?;
            self.resolve_definer(Some(AccountName::from_definer(definer)))?;
        }
        Ok(Template { name: name.to_owned(), programs })
    }
}
