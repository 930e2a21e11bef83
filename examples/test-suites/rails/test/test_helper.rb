# frozen_string_literal: true

ENV["RAILS_ENV"] = "test"
require_relative "../config/environment"
require_relative "isolation"
require "active_record/fixtures"
require "active_support/test_case"
require "minitest/autorun"

module ActiveSupport
  class TestCase
    # In an application, rails/test_help has these two lines.
    include ActiveRecord::TestFixtures
    self.fixture_path = "#{__dir__}/fixtures"

    include Isolation
    self.use_transactional_tests = false
    fixtures :all
  end
end
